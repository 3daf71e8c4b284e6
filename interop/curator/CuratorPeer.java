import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.leader.LeaderSelector;
import org.apache.curator.framework.recipes.leader.LeaderSelectorListenerAdapter;
import org.apache.curator.framework.recipes.locks.InterProcessLock;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.framework.recipes.locks.InterProcessReadWriteLock;
import org.apache.curator.framework.recipes.locks.InterProcessSemaphoreV2;
import org.apache.curator.framework.recipes.locks.Lease;
import org.apache.curator.retry.RetryOneTime;

/**
 * Takes locks with Apache Curator on behalf of a test. Each input line is `id thread verb object path`, where the verb is
 * `take`, `try` or `release`. The reply is `id` followed by `yes`, `no` or an error. Each thread runs its commands in order.
 *
 * `id thread turns lock path threads begin end hold rest` starts threads that acquire a lock in a loop. `begin` and `end` are
 * nanoseconds on the machine's monotonic clock; `hold` and `rest` are ms. The reply has `thread:asked:entered:left` for each hold.
 */
public final class CuratorPeer {
  private static final int SESSION_MS = 4_000;
  private static final int CONNECT_MS = 10_000;
  private static final int TRY_MS = 500;

  private final CuratorFramework client;
  private final Map<String, ExecutorService> threads = new ConcurrentHashMap<>();
  private final Map<String, Object> held = new ConcurrentHashMap<>();

  private CuratorPeer(CuratorFramework client) {
    this.client = client;
  }

  public static void main(String[] arguments) throws Exception {
    CuratorFramework client =
        CuratorFrameworkFactory.newClient(
            "127.0.0.1:" + arguments[0], SESSION_MS, CONNECT_MS, new RetryOneTime(100));
    client.start();
    client.blockUntilConnected();
    CuratorPeer peer = new CuratorPeer(client);
    answer("ready", "yes");
    Scanner input = new Scanner(System.in);
    while (input.hasNextLine()) {
      String[] words = input.nextLine().split(" ");
      peer.thread(words[1]).execute(() -> peer.obey(words));
    }
    System.exit(0);
  }

  private ExecutorService thread(String name) {
    return threads.computeIfAbsent(name, unused -> Executors.newSingleThreadExecutor());
  }

  private void obey(String[] words) {
    try {
      if (words[2].equals("turns")) answer(words[0], turns(words));
      else answer(words[0], perform(words[1] + " " + words[4], words[2], words[3], words[4]) ? "yes" : "no");
    } catch (Exception error) {
      answer(words[0], error.toString().replace('\n', ' '));
    }
  }

  private boolean perform(String place, String verb, String object, String path) throws Exception {
    long waitMs = verb.equals("try") ? TRY_MS : Long.MAX_VALUE;
    if (object.startsWith("permits:")) {
      int permits = Integer.parseInt(object.substring("permits:".length()));
      InterProcessSemaphoreV2 semaphore = new InterProcessSemaphoreV2(client, path, permits);
      if (verb.equals("release")) {
        semaphore.returnLease((Lease) held.remove(place));
        return true;
      }
      Lease lease = semaphore.acquire(waitMs, TimeUnit.MILLISECONDS);
      if (lease != null) held.put(place, lease);
      return lease != null;
    }
    if (object.equals("leader")) return lead(place, path, verb, waitMs);
    if (verb.equals("release")) {
      ((InterProcessLock) held.remove(place)).release();
      return true;
    }
    InterProcessLock lock = lockOf(object, path);
    boolean taken = lock.acquire(waitMs, TimeUnit.MILLISECONDS);
    if (taken) held.put(place, lock);
    return taken;
  }

  private boolean lead(String place, String path, String verb, long waitMs) throws Exception {
    if (verb.equals("release")) {
      ((Term) held.remove(place)).end.countDown();
      return true;
    }
    Term term = new Term();
    LeaderSelector selector = new LeaderSelector(client, path, term);
    selector.start();
    boolean leads = term.begin.await(waitMs, TimeUnit.MILLISECONDS);
    if (leads) held.put(place, term);
    else selector.close();
    return leads;
  }

  /** Keeps the leadership until the {@code end} latch is counted down. */
  private static final class Term extends LeaderSelectorListenerAdapter {
    final CountDownLatch begin = new CountDownLatch(1);
    final CountDownLatch end = new CountDownLatch(1);

    @Override
    public void takeLeadership(CuratorFramework unused) throws InterruptedException {
      begin.countDown();
      end.await();
    }
  }

  private String turns(String[] words) throws Exception {
    InterProcessMutex lock = new InterProcessMutex(client, words[4]);
    int threads = Integer.parseInt(words[5]);
    ExecutorService executor = Executors.newFixedThreadPool(threads);
    try {
      List<Future<String>> running = new ArrayList<>();
      for (int i = 0; i < threads; i++) {
        int place = i;
        running.add(executor.submit(() -> turnsOf(place, lock, words)));
      }
      StringBuilder turns = new StringBuilder();
      for (Future<String> one : running) turns.append(one.get());
      return turns.toString().trim();
    } finally {
      executor.shutdownNow();
    }
  }

  private static String turnsOf(int place, InterProcessMutex lock, String[] words) throws Exception {
    long beginAt = Long.parseLong(words[6]);
    long endAt = Long.parseLong(words[7]);
    long holdMs = Long.parseLong(words[8]);
    long restMs = Long.parseLong(words[9]);
    StringBuilder turns = new StringBuilder();
    Thread.sleep(Math.max(0, (beginAt - System.nanoTime()) / 1_000_000));
    while (System.nanoTime() < endAt) {
      long asked = System.nanoTime();
      lock.acquire();
      long entered = System.nanoTime();
      if (holdMs > 0) Thread.sleep(holdMs);
      turns.append(place + ":" + asked + ":" + entered + ":" + System.nanoTime() + " ");
      lock.release();
      if (restMs > 0) Thread.sleep(restMs);
    }
    return turns.toString();
  }

  private InterProcessLock lockOf(String object, String path) {
    switch (object) {
      case "read":
        return new InterProcessReadWriteLock(client, path).readLock();
      case "write":
        return new InterProcessReadWriteLock(client, path).writeLock();
      default:
        return new InterProcessMutex(client, path);
    }
  }

  private static synchronized void answer(String id, String text) {
    System.out.println(id + " " + text);
    System.out.flush();
  }
}
