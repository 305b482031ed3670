import io.github.locksidecar.Lock;
import io.github.locksidecar.LockClient;
import io.github.locksidecar.LockException;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.SQLException;
import java.time.Duration;

/**
 * Sells one item. locksidecar.check keeps the stock correct even if the lock is lost.
 *
 * <p>It needs a sidecar that uses the database in JDBC_URL, and the table stock (id integer
 * PRIMARY KEY, quantity integer NOT NULL).
 */
public final class Stock {
  private static final String LOCK_NOT_HELD = "LS001";

  /** Usage: java -cp locksidecar-0.11.0.jar:postgresql.jar Stock.java ITEM. */
  public static void main(String[] args) throws InterruptedException, SQLException {
    int item = Integer.parseInt(args[0]);
    Boolean sold = null; // until the transaction has committed

    try (var db = DriverManager.getConnection(System.getenv("JDBC_URL"));
        var lock = new LockClient().acquire("stock/" + item, Duration.ofMinutes(1))) {
      sold = sellInTransaction(db, lock, item);
    } catch (LockException e) {
      System.err.println(e.getMessage()); // a loss does not undo a checked transaction
    } catch (SQLException e) {
      if (!LOCK_NOT_HELD.equals(e.getSQLState())) {
        throw e;
      }
      System.err.println(e.getMessage());
    }

    if (sold == null) {
      System.exit(75); // nothing has changed, so the caller can retry
    }
    System.out.println(sold ? "sold" : "sold out");
  }

  /** Ends the transaction before the lock is released. */
  private static boolean sellInTransaction(Connection db, Lock lock, int item) throws SQLException {
    db.setAutoCommit(false); // otherwise the protection would end with its own statement
    try (var check = db.prepareStatement("SELECT locksidecar.check(?, ?)")) {
      check.setString(1, lock.key());
      check.setLong(2, lock.fencingToken());
      check.execute();

      boolean sold = sell(db, item);
      db.commit();
      return sold;
    } catch (SQLException e) {
      db.rollback();
      throw e;
    }
  }

  private static boolean sell(Connection db, int item) throws SQLException {
    try (var read = db.prepareStatement("SELECT quantity FROM stock WHERE id = ?");
        var write = db.prepareStatement("UPDATE stock SET quantity = ? WHERE id = ?")) {
      read.setInt(1, item);
      var row = read.executeQuery();
      if (!row.next() || row.getInt(1) == 0) {
        return false;
      }

      write.setInt(1, row.getInt(1) - 1);
      write.setInt(2, item);
      write.executeUpdate();
      return true;
    }
  }
}
