import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.PrintStream;
import java.math.BigDecimal;
import java.time.Instant;
import java.time.ZoneOffset;
import java.time.format.DateTimeFormatter;
import java.util.HexFormat;
import java.util.Scanner;
import java.util.StringJoiner;
import org.apache.spark.sql.Row;
import org.apache.spark.sql.SparkSession;

/** Runs each line of its input as SQL. It prints the rows as table-readers/read.py does, and "exit STATUS". */
public class Spark {
    static final DateTimeFormatter TIME = DateTimeFormatter.ofPattern("uuuu-MM-dd HH:mm:ss.SSSSSS").withZone(ZoneOffset.UTC);

    public static void main(String[] a) {
        var spark = SparkSession.builder().master("local[1]")
            .config("spark.ui.enabled", false).config("spark.driver.host", "127.0.0.1").config("spark.log.level", "ERROR")
            .config("spark.sql.warehouse.dir", System.getProperty("java.io.tmpdir"))
            .config("spark.sql.shuffle.partitions", 1).config("spark.sql.codegen.wholeStage", false)
            .config("spark.sql.session.timeZone", "UTC").config("spark.sql.datetime.java8API.enabled", true)
            .config("spark.sql.extensions", "org.apache.iceberg.spark.extensions.IcebergSparkSessionExtensions")
            .getOrCreate();
        var out = new PrintStream(System.out, true, UTF_8);
        for (var in = new Scanner(System.in, UTF_8); in.hasNextLine(); ) {
            try {
                for (Row row : spark.sql(in.nextLine()).collectAsList()) out.println(join("\t", row.toSeq().iterator()));
                out.println("exit 0");
            } catch (Exception e) {
                for (Throwable cause = e; cause != null; cause = cause.getCause()) out.println(cause);
                out.println("exit 1");
            }
        }
        System.exit(0);
    }

    static String join(String separator, scala.collection.Iterator<?> values) {
        var all = new StringJoiner(separator);
        while (values.hasNext()) all.add(text(values.next()));
        return all.toString();
    }

    static String text(Object value) {
        if (value == null) return "NULL";
        if (value instanceof byte[] b) {
            String s = new String(b, UTF_8);
            return s.contains("\uFFFD") ? HexFormat.of().withUpperCase().formatHex(b) : s;
        }
        if (value instanceof Double d) return BigDecimal.valueOf(d).stripTrailingZeros().toPlainString();
        if (value instanceof Instant i) return TIME.format(i);
        if (value instanceof Row r) return text(r.toSeq());
        if (value instanceof scala.collection.Iterable<?> i) return "[" + join(",", i.iterator()) + "]";
        if (value instanceof scala.Tuple2<?, ?> t) return "[" + join(",", t.productIterator()) + "]";
        return value.toString();
    }
}
