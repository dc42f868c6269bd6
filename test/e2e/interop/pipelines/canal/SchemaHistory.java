import com.alibaba.otter.canal.parse.inbound.TableMeta;
import com.alibaba.otter.canal.parse.inbound.mysql.tsdb.MemoryTableMeta;
import com.alibaba.otter.canal.parse.inbound.mysql.tsdb.TableMetaTSDB;
import com.alibaba.otter.canal.parse.inbound.mysql.tsdb.TableMetaTSDBFactory;
import com.alibaba.otter.canal.protocol.position.EntryPosition;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Map;
import java.util.stream.Stream;

/**
 * What canal.instance.tsdb.enable=true gives: Canal's own model of the tables, rebuilt from the statements before a position.
 * Canal stores those in H2, by files of its deployer. Here each is a file, named by its position in the only binary log.
 */
public class SchemaHistory implements TableMetaTSDB, TableMetaTSDBFactory {
    private final Path dir;
    private MemoryTableMeta tables = new MemoryTableMeta();

    SchemaHistory(Path dir) {
        this.dir = dir;
    }

    private static String name(EntryPosition position) {
        return String.format("%020d", position.getPosition());
    }

    @Override
    public synchronized boolean apply(EntryPosition position, String schema, String ddl, String extra) {
        try {
            Files.writeString(Files.createDirectories(dir).resolve(name(position)), schema + "\n" + ddl);
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
        return tables.apply(position, schema, ddl, extra);
    }

    @Override
    public synchronized boolean rollback(EntryPosition position) {
        tables = new MemoryTableMeta();
        try (Stream<Path> files = Files.list(Files.createDirectories(dir))) {
            for (Path file : files.filter(f -> f.getFileName().toString().compareTo(name(position)) < 0).sorted().toList()) {
                String[] parts = Files.readString(file).split("\n", 2);
                tables.apply(position, parts[0], parts[1], null);
            }
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
        return true;
    }

    @Override
    public synchronized TableMeta find(String schema, String table) {
        return tables.find(schema, table);
    }

    @Override
    public synchronized Map<String, String> snapshot() {
        return tables.snapshot();
    }

    @Override
    public TableMetaTSDB build(String destination, String springXml) {
        return this;
    }

    @Override
    public boolean init(String destination) {
        return true;
    }

    @Override
    public void destory() {}

    @Override
    public void destory(String destination) {}
}
