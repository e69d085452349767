import java.io.IOException;
import java.util.concurrent.CompletableFuture;
import java.util.logging.Level;
import java.util.logging.Logger;

/** Writes the one log entry that its argument names. */
public class Shop {
    static void charge() {
        try (AutoCloseable connection = () -> { throw new IOException("cannot close"); }) {
            Integer.parseInt("twelve");
        } catch (Exception cause) {
            throw new IllegalStateException("payment failed", cause);
        }
    }

    public static void main(String[] arguments) {
        if (arguments[0].startsWith("one-line")) {
            System.setProperty("java.util.logging.SimpleFormatter.format", "%1$tF %1$tT,%1$tL [main] %4$s %3$s - %5$s%6$s%n");
        }
        Logger log = Logger.getLogger("com.example.Shop");

        try {
            switch (arguments[0]) {
                case "info", "one-line-info" -> log.info("order placed without an error");
                case "warning", "one-line-warning" -> log.warning("stock is low");
                case "null" -> throw new NullPointerException();
                case "future" -> CompletableFuture.runAsync(Shop::charge).join();
                default -> charge();
            }
        } catch (RuntimeException error) {
            switch (arguments[0]) {
                case "uncaught" -> throw error;
                case "printed" -> error.printStackTrace();
                case "retried" -> log.log(Level.WARNING, "will try again", error);
                default -> log.log(Level.SEVERE, "cannot take the order", error);
            }
        }
    }
}
