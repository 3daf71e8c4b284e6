package holdfast.interop;

import java.util.Arrays;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;

/** A named Java thread that runs tasks in order. */
final class Worker {
    private final ExecutorService executor;
    private volatile Thread thread;

    Worker(String name) {
        executor = Executors.newSingleThreadExecutor(body -> {
            thread = new Thread(body, name);
            thread.setDaemon(true);
            return thread;
        });
    }

    void run(Runnable task) {
        executor.execute(task);
    }

    void interrupt() {
        if (thread != null) thread.interrupt();
    }

    /** Whether the thread is blocked waiting for a pub/sub message, as opposed to still making an attempt. */
    boolean asleep() {
        if (thread == null) return false;
        return Arrays.stream(thread.getStackTrace())
                .map(StackTraceElement::getClassName)
                .anyMatch(name -> name.equals("java.util.concurrent.Semaphore") || name.endsWith(".ReclosableLatch"));
    }
}
