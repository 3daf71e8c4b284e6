package holdfast.interop;

import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import org.redisson.api.RLock;

/**
 * Acquires a lock in a loop from several threads until a deadline, and records each hold. Timestamps are nanoseconds
 * on the machine's monotonic clock, which all processes share.
 */
final class Turns {
    private final RLock lock;
    private final int threads;
    private final long beginAt;
    private final long endAt;
    private final long holdMs;
    private final long restMs;

    private Turns(RLock lock, List<Long> numbers) {
        this.lock = lock;
        threads = numbers.get(0).intValue();
        beginAt = numbers.get(1);
        endAt = numbers.get(2);
        holdMs = numbers.get(3);
        restMs = numbers.get(4);
    }

    /** Parses the arguments: reference, threads, start and end in ns, hold time and pause in ms. */
    static Turns read(Objects objects, List<String> words) throws ReflectiveOperationException {
        RLock lock = (RLock) objects.get(words.get(0));
        return new Turns(lock, words.subList(1, words.size()).stream().map(Long::valueOf).toList());
    }

    /** Returns {@code THREAD:ASKED:ENTERED:LEFT} for each hold. */
    List<String> run() throws InterruptedException, ExecutionException {
        ExecutorService executor = Executors.newFixedThreadPool(threads);
        try {
            List<Future<List<String>>> running = new ArrayList<>();
            for (int i = 0; i < threads; i++) {
                int place = i;
                running.add(executor.submit(() -> turns(place)));
            }
            List<String> turns = new ArrayList<>();
            for (Future<List<String>> one : running) turns.addAll(one.get());
            return turns;
        } finally {
            executor.shutdownNow();
        }
    }

    private List<String> turns(int place) throws InterruptedException {
        List<String> turns = new ArrayList<>();
        Thread.sleep(Math.max(0, (beginAt - System.nanoTime()) / 1_000_000));
        while (System.nanoTime() < endAt) {
            long asked = System.nanoTime();
            lock.lock();
            long entered = System.nanoTime();
            if (holdMs > 0) Thread.sleep(holdMs);
            turns.add(place + ":" + asked + ":" + entered + ":" + System.nanoTime());
            lock.unlock();
            if (restMs > 0) Thread.sleep(restMs);
        }
        return turns;
    }
}
