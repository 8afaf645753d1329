import java.util.Base64;
import org.ietf.jgss.GSSContext;
import org.ietf.jgss.GSSManager;
import org.ietf.jgss.Oid;

/** Prints the first message of a Kerberos login at kafka/localhost, with the tickets that kinit has cached. */
public class KerberosLogin {
    public static void main(String[] arguments) throws Exception {
        GSSManager manager = GSSManager.getInstance();
        Oid kerberos = new Oid("1.2.840.113554.1.2.2");
        Oid principalName = new Oid("1.2.840.113554.1.2.2.1");
        GSSContext context = manager.createContext(
            manager.createName("kafka/localhost", principalName), kerberos, null, GSSContext.DEFAULT_LIFETIME);
        context.requestMutualAuth(true);
        System.out.println(Base64.getEncoder().encodeToString(context.initSecContext(new byte[0], 0, 0)));
    }
}
