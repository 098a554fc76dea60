import com.mesosphere.mesos.rx.java.SinkOperation;
import com.mesosphere.mesos.rx.java.SinkOperations;
import com.mesosphere.mesos.rx.java.protobuf.ProtobufMesosClientBuilder;
import com.mesosphere.mesos.rx.java.protobuf.SchedulerCalls;
import com.mesosphere.mesos.rx.java.util.UserAgentEntries;
import java.net.URI;
import java.net.URISyntaxException;
import java.util.Optional;
import java.util.UUID;
import org.apache.mesos.v1.Protos.*;
import org.apache.mesos.v1.scheduler.Protos.Call;
import org.apache.mesos.v1.scheduler.Protos.Event;

/** Runs `echo hello` on the whole of the first offer. Argument: http://localhost:5050/api/v1/scheduler */
public class Hello {
  static final FrameworkID ID = FrameworkID.newBuilder().setValue("hello-" + UUID.randomUUID()).build();
  static boolean isLaunched;

  public static void main(String[] arguments) throws Throwable {
    ProtobufMesosClientBuilder.schedulerUsingProtos()
        .mesosUri(addLogin(URI.create(arguments[0])))
        .applicationUserAgentEntry(UserAgentEntries.literal("hello", "0"))
        .subscribe(SchedulerCalls.subscribe(ID, System.getProperty("user.name"), "hello", 0))
        .processStream(events -> events.map(Hello::answer))
        .build()
        .openStream()
        .await();
  }

  /** The login that `npm start` prints is valid for HTTP too. */
  static URI addLogin(URI master) throws URISyntaxException {
    if (System.getenv("NATS_USER") == null) return master;
    String login = System.getenv("NATS_USER") + ":" + System.getenv("NATS_PASSWORD");
    return new URI(master.getScheme(), login, master.getHost(), master.getPort(), master.getPath(), null, null);
  }

  static Optional<SinkOperation<Call>> answer(Event event) {
    if (event.hasOffers() && !isLaunched) {
      isLaunched = true;
      return Optional.of(SinkOperations.create(launch(event.getOffers().getOffers(0))));
    }
    if (!event.hasUpdate()) return Optional.empty();
    TaskStatus status = event.getUpdate().getStatus();
    TaskState state = status.getState();
    System.out.println(state + " " + status.getMessage());
    if (state != TaskState.TASK_STARTING && state != TaskState.TASK_RUNNING)
      System.exit(state == TaskState.TASK_FINISHED ? 0 : 1);
    Call call = SchedulerCalls.ackUpdate(ID, status.getUuid(), status.getAgentId(), status.getTaskId());
    return Optional.of(SinkOperations.create(call));
  }

  static Call launch(Offer offer) {
    Call.Builder call = Call.newBuilder().setFrameworkId(ID).setType(Call.Type.ACCEPT);
    call.getAcceptBuilder()
        .addOfferIds(offer.getId())
        .addOperationsBuilder()
        .setType(Offer.Operation.Type.LAUNCH)
        .getLaunchBuilder()
        .addTaskInfosBuilder()
        .setName("hello")
        .setTaskId(TaskID.newBuilder().setValue("hello"))
        .setAgentId(offer.getAgentId())
        .addAllResources(offer.getResourcesList())
        .setCommand(CommandInfo.newBuilder().setValue("echo hello"));
    return call.build();
  }
}
