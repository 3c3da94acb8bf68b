import java.util.ArrayList;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Supplier;

/**
 * Counts visits with the manual's client for the SDK `v1` or `v2`, in a number of threads, until its input ends.
 * Prints a line for each call: `ok`, or the error.
 */
public class Counter {
    public static void main(String[] arguments) throws Exception {
        Supplier<String> visit = visitor(arguments[0]);
        var stopped = new AtomicBoolean();
        var threads = new ArrayList<Thread>();
        for (int number = 0; number < Integer.parseInt(arguments[1]); number++) {
            threads.add(new Thread(() -> {
                while (!stopped.get()) {
                    System.out.println(outcome(visit));
                }
            }));
        }
        threads.forEach(Thread::start);
        System.in.readAllBytes();
        stopped.set(true);
        for (Thread thread : threads) {
            thread.join();
        }
        System.exit(0);
    }

    private static Supplier<String> visitor(String version) {
        if (version.equals("v1")) {
            var db = VisitsV1.connect();
            return () -> VisitsV1.visit(db, "home");
        }
        var db = Visits.connect();
        return () -> Visits.visit(db, "home");
    }

    private static String outcome(Supplier<String> visit) {
        try {
            visit.get();
            return "ok";
        } catch (RuntimeException error) {
            return error.toString();
        }
    }
}
