// Command flux substitutes environment variables in its input with the library that Flux uses after a build.
package main

import (
	"fmt"
	"io"
	"log"
	"os"

	"github.com/fluxcd/pkg/envsubst"
)

func main() {
	input, err := io.ReadAll(os.Stdin)
	if err != nil {
		log.Fatal(err)
	}
	const strict = true
	output, err := envsubst.EvalEnv(string(input), strict)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Print(output)
}
