// Writes a snapshot with nodes that Holdfast's client cannot create: java -cp 'lib/*' Seed.java FILE NODE…
// A node is `exhausted:PATH`, with two sequence numbers left; `undeletable:PATH`, whose children may not be deleted; or `open:PATH`.
import java.io.File;
import java.util.HashMap;
import java.util.List;
import org.apache.zookeeper.ZooDefs;
import org.apache.zookeeper.data.ACL;
import org.apache.zookeeper.server.DataTree;
import org.apache.zookeeper.server.persistence.FileSnap;

public class Seed {
  public static void main(String[] arguments) throws Exception {
    DataTree tree = new DataTree();
    for (int i = 1; i < arguments.length; i++) {
      String[] node = arguments[i].split(":");
      int permissions = ZooDefs.Perms.ALL & ~(node[0].equals("undeletable") ? ZooDefs.Perms.DELETE : 0);
      tree.createNode(node[1], new byte[0], List.of(new ACL(permissions, ZooDefs.Ids.ANYONE_ID_UNSAFE)), 0, -1, 1, 0);
      if (node[0].equals("exhausted")) tree.getNode(node[1]).stat.setCversion(Integer.MAX_VALUE - 2);
    }
    File file = new File(arguments[0]);
    new FileSnap(file.getParentFile()).serialize(tree, new HashMap<>(), file, false);
    System.exit(0);
  }
}
