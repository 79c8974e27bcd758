import com.zaxxer.hikari.HikariConfig;
import com.zaxxer.hikari.HikariDataSource;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.Scanner;
import java.util.concurrent.Executors;
import javax.sql.DataSource;

/** App is the JDBC application of TestStacks. stacks_app_test.go describes the requests. */
public class App {
    static String read(Connection conn, int id) throws SQLException {
        try (var select = conn.prepareStatement("SELECT title, stock FROM items WHERE id = ?")) {
            select.setInt(1, id);
            var rows = select.executeQuery();
            return rows.next() ? rows.getString("title") + " " + rows.getInt("stock") : "no row";
        }
    }

    static void write(Connection conn, int id, int stock) throws SQLException {
        conn.setAutoCommit(false);
        try (var update = conn.prepareStatement("UPDATE items SET stock = ? WHERE id = ?")) {
            update.setInt(1, stock);
            update.setInt(2, id);
            update.executeUpdate();
        }
        conn.commit();
    }

    static String handle(DataSource pool, String verb, String argument) {
        var words = argument.split(" ");
        try (var conn = pool.getConnection()) {
            if (verb.equals("read")) {
                return read(conn, Integer.parseInt(words[0]));
            } else if (verb.equals("write")) {
                write(conn, Integer.parseInt(words[0]), Integer.parseInt(words[1]));
            } else {
                conn.createStatement().execute(argument);
            }
            return "done";
        } catch (SQLException e) {
            return "error: " + e.getSQLState() + " " + e.getMessage().replaceAll("\\s+", " ");
        }
    }

    public static void main(String[] args) throws SQLException {
        var env = System.getenv();
        var config = new HikariConfig();
        config.setJdbcUrl(String.format("jdbc:postgresql://%s:%s/%s", env.get("PGHOST"), env.get("PGPORT"), env.get("PGDATABASE")));
        config.setUsername(env.get("PGUSER"));
        config.setPassword(env.get("PGPASSWORD"));
        var pool = new HikariDataSource(config);
        try (var conn = pool.getConnection()) {
            System.out.println("JDBC " + conn.getMetaData().getDriverVersion());
        }
        var workers = Executors.newCachedThreadPool();
        for (var input = new Scanner(System.in); input.hasNextLine(); ) {
            var request = input.nextLine().split(" ", 3);
            workers.execute(() -> System.out.println(request[0] + " " + handle(pool, request[1], request[2])));
        }
        workers.shutdown();
    }
}
