package holdfast.interop;

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.lang.reflect.InvocationTargetException;
import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import org.redisson.Redisson;
import org.redisson.api.RedissonClient;
import org.redisson.config.Config;

/**
 * Reads one command per line from stdin and writes one reply per line, in order of completion:
 *
 * <pre>
 *   ID THREAD COMMAND WORD…      →      ID ok VALUE | ID lacks METHOD | ID failed CLASS MESSAGE
 * </pre>
 *
 * Each THREAD names a Java thread, and therefore a separate lock owner. A thread runs its commands in order.
 */
public final class Main {
    /** Connect and command timeout. It is generous because the first reply can take seconds on a busy machine. */
    private static final int PATIENCE_MS = 60_000;

    private final RedissonClient redisson;
    /** One client per server, in the order in which they were opened. */
    private final List<RedissonClient> clients = new CopyOnWriteArrayList<>();
    private final Objects objects;
    private final PrintStream out;
    private final Map<String, Worker> workers = new ConcurrentHashMap<>();

    private Main(RedissonClient redisson, PrintStream out) {
        this.redisson = redisson;
        this.clients.add(redisson);
        this.objects = new Objects(clients);
        this.out = out;
    }

    public static void main(String[] args) throws Exception {
        // Redirect library output to stderr, so that stdout carries only replies.
        PrintStream out = new PrintStream(System.out, true, StandardCharsets.UTF_8);
        System.setOut(System.err);
        RedissonClient redisson = Redisson.create(config(System.getProperty("port")));
        out.println("ready " + redisson.getId());
        new Main(redisson, out).serve();
        // The parent process has exited or closed stdin. Halt without releasing any lock.
        Runtime.getRuntime().halt(0);
    }

    private static Config config(String port) throws ReflectiveOperationException {
        Config config = new Config();
        config.setThreads(4);
        config.setNettyThreads(4);
        config.setLockWatchdogTimeout(Long.getLong("watchdog", 30_000));
        Long fairWait = Long.getLong("fairWait");
        // This setter exists since Redisson 3.46.0.
        if (fairWait != null) Config.class.getMethod("setFairLockWaitTimeout", long.class).invoke(config, fairWait);
        config.useSingleServer()
                .setAddress("redis://127.0.0.1:" + port)
                .setConnectTimeout(PATIENCE_MS)
                .setTimeout(PATIENCE_MS)
                // Do not retry: the tests never restart a stopped server.
                .setRetryAttempts(0)
                .setConnectionMinimumIdleSize(2)
                .setConnectionPoolSize(32)
                .setSubscriptionConnectionMinimumIdleSize(1);
        return config;
    }

    private void serve() throws Exception {
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = in.readLine(); line != null; line = in.readLine()) {
            List<String> words = List.of(line.split(" "));
            Worker worker = workers.computeIfAbsent(words.get(1), Worker::new);
            switch (words.get(2)) {
                case "interrupt" -> {
                    worker.interrupt();
                    answer(words.get(0), "ok -");
                }
                case "asleep" -> answer(words.get(0), "ok " + Words.encode(worker.asleep()));
                default -> worker.run(
                        () -> answer(words.get(0), outcome(words.get(2), words.subList(3, words.size()))));
            }
        }
    }

    private void answer(String id, String words) {
        synchronized (out) {
            out.println(id + " " + words);
        }
    }

    private String outcome(String command, List<String> words) {
        try {
            return "ok " + Words.encode(execute(command, words));
        } catch (NoSuchMethodException lacking) {
            return "lacks " + Words.text(lacking.getMessage());
        } catch (Throwable thrown) {
            Throwable cause = thrown instanceof InvocationTargetException ? thrown.getCause() : thrown;
            return "failed " + cause.getClass().getSimpleName() + " " + Words.text(String.valueOf(cause.getMessage()));
        }
    }

    private Object execute(String command, List<String> words) throws Exception {
        return switch (command) {
            case "owner" -> redisson.getId() + ":" + Thread.currentThread().getId();
            case "call" -> Calls.call(objects.get(words.get(0)), Words.decode(words.get(1)),
                    words.subList(2, words.size()).stream().map(Words::argument).toList());
            case "open" -> open(words.get(0));
            case "close" -> close(Integer.parseInt(words.get(0)));
            case "methods" -> Calls.declared(words.get(0));
            case "contend" -> Contest.read(redisson, objects, words).run();
            case "turns" -> Turns.read(objects, words).run();
            default -> throw new IllegalArgumentException("unknown command: " + command);
        };
    }

    /** Connects to another server. Returns the client's index, which prefixes references to its objects. */
    private synchronized int open(String port) throws ReflectiveOperationException {
        clients.add(Redisson.create(config(port)));
        return clients.size() - 1;
    }

    /** Shuts a client down. Its index is not reused. */
    private Object close(int place) {
        clients.get(place).shutdown();
        return null;
    }
}
