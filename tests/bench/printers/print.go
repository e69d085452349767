// Prints each argument as a password in several ways: the way's name, a tab, the text and a zero byte.
package main

import (
	"context"
	"encoding/json"
	"encoding/xml"
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"strings"
	"time"
)

type login struct{ User, Password, Next any }

func main() {
	show := func(way, format string, value any) { fmt.Printf(way+"\t"+format+"\x00", value) }
	for _, password := range os.Args[1:] {
		own, form := login{"kim", password, "kept"}, url.Values{"password": {password}, "then": {"kept"}}
		show("fields", "%+v", &own)
		show("syntax", "%#v", own)
		show("bytes", "%+v", login{"kim", []byte(password), "kept"})
		show("bytes in syntax", "%#v", login{"kim", []byte(password), "kept"})
		show("map", "%v kept", map[string]string{"login": "kim", "password": password})
		show("form", "%v", form)
		show("form in syntax", "%#v", form)
		show("variable", "%+v kept", struct{ Name, Value string }{"password", password})
		asJSON, _ := json.Marshal(own)
		show("json", "%s", asJSON)
		asXML, _ := xml.Marshal(own)
		show("xml", "%s", asXML)
		var line strings.Builder
		record := slog.NewRecord(time.Time{}, slog.LevelInfo, "failed", 0)
		record.Add("login", own)
		_ = slog.NewTextHandler(&line, nil).Handle(context.Background(), record)
		show("slog", "%s", line.String())
	}
}
