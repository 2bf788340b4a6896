import java.net.InetAddress;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.KeyStore;
import java.security.cert.CertificateFactory;
import java.util.concurrent.CompletableFuture;
import javax.net.ssl.TrustManagerFactory;
import javax.net.ssl.X509TrustManager;
import org.jivesoftware.smack.tcp.XMPPTCPConnection;
import org.jivesoftware.smack.tcp.XMPPTCPConnectionConfiguration;
import org.jivesoftware.smackx.bytestreams.BytestreamRequest;
import org.jivesoftware.smackx.bytestreams.socks5.Socks5BytestreamManager;
import org.jivesoftware.smackx.bytestreams.socks5.Socks5Proxy;
import org.jxmpp.jid.impl.JidCreate;

/**
 * Smack sends a file to PARTNER by XEP-0065, and then writes the one that it gets to RECEIVED.
 * The arguments are PORT JID PASSWORD CA_FILE PARTNER SENT RECEIVED.
 */
public class Transfer {
    private static final int DEADLINE_MILLISECONDS = 60_000;

    public static void main(String[] arguments) throws Exception {
        // Otherwise Smack offers a direct connection too.
        Socks5Proxy.setLocalSocks5ProxyEnabled(false);
        var connection = new XMPPTCPConnection(XMPPTCPConnectionConfiguration.builder()
            .setHostAddress(InetAddress.getByName("127.0.0.1")).setPort(Integer.parseInt(arguments[0]))
            .setXmppAddressAndPassword(arguments[1], arguments[2]).setCustomX509TrustManager(trusting(arguments[3]))
            .build());
        connection.setReplyTimeout(DEADLINE_MILLISECONDS);
        connection.connect().login();

        var streams = Socks5BytestreamManager.getBytestreamManager(connection);
        var offer = new CompletableFuture<BytestreamRequest>();
        streams.addIncomingBytestreamListener(offer::complete);
        System.out.println(connection.getUser());
        try (var output = streams.establishSession(JidCreate.from(arguments[4])).getOutputStream()) {
            Files.copy(Path.of(arguments[5]), output);
        }
        try (var input = offer.get().accept().getInputStream()) {
            Files.copy(input, Path.of(arguments[6]));
        }
        connection.disconnect();
        // An idle thread of Smack would stay for a minute.
        System.exit(0);
    }

    private static X509TrustManager trusting(String file) throws Exception {
        var store = KeyStore.getInstance(KeyStore.getDefaultType());
        store.load(null);
        try (var input = Files.newInputStream(Path.of(file))) {
            store.setCertificateEntry("authority", CertificateFactory.getInstance("X.509").generateCertificate(input));
        }
        var factory = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
        factory.init(store);
        return (X509TrustManager) factory.getTrustManagers()[0];
    }
}
