package tandem;

import java.util.Objects;
import java.util.concurrent.Callable;

/** Prints one line for each step of a program, and ends the program with the verdict. */
final class Steps {
    private static final long PATIENCE_MS = 20_000;
    private static final long PAUSE_MS = 100;
    private static boolean hasFailed;

    private Steps() {
    }

    /** A call that must give this result at once. */
    static void once(String what, Object wanted, Callable<?> call) throws InterruptedException {
        judge(what, wanted, call, 0);
    }

    /** A read that is repeated, because servers show a change some time after they have acknowledged it. */
    static void soon(String what, Object wanted, Callable<?> read) throws InterruptedException {
        judge(what, wanted, read, PATIENCE_MS);
    }

    /** The steps of a program. */
    interface Program {
        void run(String server) throws Exception;
    }

    /** Runs a program and halts, because the threads of the libraries would keep it alive. */
    static void run(Program program, String server) {
        try {
            program.run(server);
        } catch (Exception error) {
            System.out.println("FAILED: " + error);
            hasFailed = true;
        }
        Runtime.getRuntime().halt(hasFailed ? 1 : 0);
    }

    private static void judge(String what, Object wanted, Callable<?> call, long patience) throws InterruptedException {
        long end = System.currentTimeMillis() + patience;
        Object seen = attempt(call);
        while (!Objects.equals(seen, wanted) && System.currentTimeMillis() < end) {
            Thread.sleep(PAUSE_MS);
            seen = attempt(call);
        }
        if (Objects.equals(seen, wanted)) {
            System.out.println("ok: " + what);
        } else {
            System.out.println("FAILED: " + what + ": " + seen + ", expected " + wanted);
            hasFailed = true;
        }
    }

    private static Object attempt(Callable<?> call) {
        try {
            return call.call();
        } catch (Exception error) {
            return error;
        }
    }
}
