import java.net.InetAddress;
import java.util.HashSet;
import java.util.Scanner;
import java.util.Set;
import org.jivesoftware.smack.SmackException;
import org.jivesoftware.smack.XMPPException.XMPPErrorException;
import org.jivesoftware.smack.filter.StanzaTypeFilter;
import org.jivesoftware.smack.packet.IQ;
import org.jivesoftware.smack.packet.Stanza;
import org.jivesoftware.smack.packet.StanzaError;
import org.jivesoftware.smack.provider.ProviderManager;
import org.jivesoftware.smack.sasl.SASLErrorException;
import org.jivesoftware.smack.tcp.XMPPTCPConnection;
import org.jivesoftware.smack.tcp.XMPPTCPConnectionConfiguration;
import org.jivesoftware.smackx.pubsub.*;
import org.jivesoftware.smackx.pubsub.packet.PubSub;
import org.jivesoftware.smackx.pubsub.provider.SubscriptionProvider;
import org.jivesoftware.smackx.shim.packet.HeadersExtension;
import org.jxmpp.jid.BareJid;
import org.jxmpp.jid.impl.JidCreate;
import org.jxmpp.jid.parts.Resourcepart;

/**
 * A device as docs/devices.md describes it. The arguments are ACCOUNT NAME TOKEN PORT. Each line of the input is an order, and gets a line
 * `result ...`. A message causes a line `item ...`, `repeat ...`, `gap ...` or `seen ...`, and a login `login ...`.
 */
public class Device {
    private static final int DEADLINE_MILLISECONDS = 60_000, RETRY_MILLISECONDS = 3_000, POLL_MILLISECONDS = 200;
    private static final BareJid SERVICE = JidCreate.bareFromOrThrowUnchecked("pubsub.localhost");

    private final XMPPTCPConnection connection;
    private final Set<String> handledItems = new HashSet<>();
    private boolean wantsConnection;

    public static void main(String[] arguments) throws Exception {
        // Smack 4.4 cannot parse the end of a subscription (XEP-0060 8.8.4) without this, and would drop the connection.
        ProviderManager.addExtensionProvider("subscription", EventElement.NAMESPACE, new SubscriptionProvider());
        var device = new Device(arguments[0], arguments[1], arguments[2], Integer.parseInt(arguments[3]));
        new Thread(device::stayConnected).start();
        try (var input = new Scanner(System.in)) {
            while (input.hasNextLine()) {
                try {
                    System.out.println("result " + device.obey(input.nextLine().split(" ", 4)));
                } catch (XMPPErrorException error) {
                    System.out.println("result " + error.getStanzaError().getCondition());
                }
            }
        } catch (Exception error) {
            System.out.println("result " + error);
        }
        System.exit(0);
    }

    private Device(String account, String name, String token, int port) throws Exception {
        connection = new XMPPTCPConnection(XMPPTCPConnectionConfiguration.builder()
            .setHostAddress(InetAddress.getByName("127.0.0.1")).setPort(port).setXmppDomain("localhost")
            .setUsernameAndPassword(account, token).setResource(Resourcepart.from(name)).build());
        connection.setReplyTimeout(DEADLINE_MILLISECONDS);
        connection.setUseStreamManagement(true);
        connection.setUseStreamManagementResumption(true);
        connection.addSyncStanzaListener(this::handle, StanzaTypeFilter.MESSAGE);
    }

    private String obey(String[] words) throws Exception {
        var service = PubSubManager.getInstanceFor(connection, SERVICE);
        switch (words[0]) {
            case "login" -> setConnected(true);
            case "logout" -> setConnected(false);
            case "create" -> service.createNode(words[1]);
            case "find" -> service.getLeafNode(words[1]);
            // A `LeafNode` would first ask for the node's description, and would give each retry a new id.
            case "read" -> request(IQ.Type.get, new GetItemsRequest(words[1]));
            case "subscribe" -> request(IQ.Type.set, new SubscribeExtension(connection.getUser().asBareJid(), words[1]));
            case "publish" ->
                request(IQ.Type.set, new PublishItem<>(words[1], new PayloadItem<>(words[2], new SimplePayload(words[3]))));
            default -> throw new IllegalArgumentException(words[0]);
        }
        return "ok";
    }

    /** Repeats the request with the same id until it has a result, or an error that is final. */
    private void request(IQ.Type type, NodeExtension content) throws Exception {
        var request = PubSub.createPubsubPacket(SERVICE, type, content);
        while (true) {
            try {
                if (connection.isAuthenticated()) {
                    connection.createStanzaCollectorAndSend(request).nextResultOrThrow(RETRY_MILLISECONDS);
                    return;
                }
            } catch (XMPPErrorException error) {
                if (error.getStanzaError().getType() != StanzaError.Type.WAIT) {
                    throw error;
                }
            } catch (SmackException error) {
                System.err.println(error);
            }
            Thread.sleep(POLL_MILLISECONDS);
        }
    }

    private void handle(Stanza message) {
        var event = EventElement.from(message);
        var headers = HeadersExtension.from(message);
        if (event == null && headers != null) {
            for (var header : headers.getHeaders()) {
                if (header.getName().equals("Gap-Node")) {
                    System.out.println("gap " + header.getValue());
                }
            }
        } else if (event == null) {
            System.out.println(message.getExtensions().isEmpty() ? "seen empty" : "seen " + message.toXML());
        } else if (event.getEvent() instanceof ItemsExtension items) {
            for (var element : items.getItems()) {
                if (element instanceof RetractItem retraction) {
                    System.out.println("seen retract " + items.getNode() + " " + retraction.getId());
                    continue;
                }
                var item = (PayloadItem<?>) element;
                var name = items.getNode() + " " + item.getId();
                var isNew = handledItems.add(name);
                System.out.println(isNew ? "item " + name + " " + item.getPayload().toXML() : "repeat " + name);
            }
        } else {
            System.out.println("seen " + event.getEventType() + " " + event.getEvent().getNode());
        }
    }

    private synchronized void setConnected(boolean isWanted) throws Exception {
        wantsConnection = isWanted;
        if (isWanted) {
            logIn();
        } else {
            connection.disconnect();
        }
    }

    /** Smack resumes the stream if it can. Otherwise it logs in anew, and sends its presence. */
    private void logIn() throws Exception {
        connection.connect().login();
        System.out.println(connection.streamWasResumed() ? "login resumed" : "login new");
    }

    private synchronized void reconnect() {
        if (!wantsConnection || connection.isConnected()) {
            return;
        }
        try {
            logIn();
        } catch (Exception error) {
            System.err.println(error);
            connection.instantShutdown();
            if (error instanceof SASLErrorException refusal) {
                wantsConnection = false;
                System.out.println("login " + refusal.getSASLFailure().getSASLErrorString());
            }
        }
    }

    private void stayConnected() {
        try {
            while (true) {
                Thread.sleep(POLL_MILLISECONDS);
                reconnect();
            }
        } catch (InterruptedException error) {
            Thread.currentThread().interrupt();
        }
    }
}
