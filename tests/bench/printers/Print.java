import java.util.*;

/** Prints each argument as a password in several ways: the way's name, a tab, the text and a zero byte. */
class Print {
    record Login(String user, Object password, String next) {}

    record Variable(String name, String value) {}

    static void show(String way, Object text) {
        System.out.print(way + "\t" + text + "\0");
    }

    public static void main(String[] passwords) {
        for (var password : passwords) {
            show("record", new Login("kim", password, "kept"));
            show("optional", new Login("kim", Optional.of(password), "kept"));
            show("list", new Login("kim", List.of(password), "kept"));
            show("bytes", new Login("kim", Arrays.toString(password.getBytes()), "kept"));
            show("map", new TreeMap<>(Map.of("login", "kim", "password", password)) + " kept");
            show("variable", new Variable("password", password) + " kept");
            show("arguments", List.of("--password", password, "kept"));
        }
    }
}
