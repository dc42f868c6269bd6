import java.nio.charset.StandardCharsets;
import java.util.HexFormat;
import javax.security.auth.x500.X500Principal;

/** Prints names as DER, in hex, and as X500Principal.getName() has them: that is the name in ACLs. */
class Names {
    public static void main(String[] args) {
        for (String name : new String[] {
            "CN=Duke, OU=JavaSoft, O=Sun Microsystems, C=US",
            "CN=broker-1.example.com, OU=Kafka, O=Example, L=Berlin, ST=Berlin, STREET=Unter den Linden 1, C=DE",
            "UID=jdoe, DC=example, DC=com",
            "EMAILADDRESS=duke@example.com, CN=duke",
            "CN=\"Tkac, Adam\", OU=ITZ, DC=geodis, DC=cz",
            "CN=\" #lead and trail \", O=\"a+b=c;d<e>f\\\"g\\\\h\"",
            "CN=\"# hash\", O=mid#dle",
            "CN=J\u00fcrgen \u03b1\u03b2\u03b3 \uD83D\uDE00, O=Stra\u00dfe",
            "CN=a+OU=b+UID=c, O=multi",
            "SERIALNUMBER=12, GIVENNAME=Ann, SURNAME=Lee, T=Dr, DNQ=x, GENERATION=3, INITIALS=A, CN=x",
            "1.2.3.4=private, CN=own type",
            "CN=two  spaces, O='quoted'/slash:colon?",
            "CN=\"\", O=empty",
            "",
        }) {
            print(new X500Principal(name));
        }
        // The other kinds of strings, which old authorities use: T61String, IA5String, BMPString, UniversalString,
        // NumericString, VisibleString, GeneralString. A tab, a return and a null are in UTF8Strings.
        for (String value : new String[] {"140541fc6265e9", "1603616263", "1e0600610062006e", "1c0400000061", "1203313233", "1a03616263", "1b03616263",
            "0c03610962", "0c0361620d", "0c03610062", "020105"}) {
            String length = String.format("%02x", value.length() / 2 + 5);
            String set = "30" + length + "0603550403" + value;
            String der = "30" + String.format("%02x", set.length() / 2 + 2) + "31" + String.format("%02x", set.length() / 2) + set;
            print(new X500Principal(HexFormat.of().parseHex(der)));
        }
    }

    static void print(X500Principal p) {
        byte[] line = (HexFormat.of().formatHex(p.getEncoded()) + "\t" + p.getName() + "\n").getBytes(StandardCharsets.UTF_8);
        System.out.write(line, 0, line.length);
        System.out.flush();
    }
}
