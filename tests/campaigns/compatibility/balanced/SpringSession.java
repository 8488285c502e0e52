import java.util.ArrayList;
import java.util.Scanner;
import org.springframework.data.redis.connection.lettuce.LettuceConnectionFactory;
import org.springframework.data.redis.core.RedisTemplate;
import org.springframework.data.redis.serializer.RedisSerializer;
import org.springframework.session.Session;
import org.springframework.session.SessionRepository;
import org.springframework.session.data.redis.RedisSessionRepository;

/** Each round rotates and deletes the sessions from before the kill, and creates new ones. */
public final class SpringSession {
  private static final int SESSIONS = 100;

  private static <S extends Session> String create(SessionRepository<S> sessions, int user) {
    S session = sessions.createSession();
    session.setAttribute("user", user);
    sessions.save(session);
    return session.getId();
  }

  private static <S extends Session> boolean rotateAndDelete(
      SessionRepository<S> sessions, String id, Integer user) {
    S session = sessions.findById(id);
    if (session == null) {
      return false;
    }
    String newId = session.changeSessionId();
    sessions.save(session);
    boolean kept = user.equals(sessions.findById(newId).getAttribute("user"));
    sessions.deleteById(newId);
    return kept && sessions.findById(id) == null && sessions.findById(newId) == null;
  }

  public static void main(String[] arguments) {
    // Lettuce's threads could keep the process alive.
    Thread.setDefaultUncaughtExceptionHandler(
        (thread, error) -> {
          error.printStackTrace();
          System.exit(1);
        });
    var connections = new LettuceConnectionFactory("127.0.0.1", Integer.parseInt(arguments[0]));
    connections.start();
    var template = new RedisTemplate<String, Object>();
    template.setConnectionFactory(connections);
    template.setKeySerializer(RedisSerializer.string());
    template.setHashKeySerializer(RedisSerializer.string());
    template.afterPropertiesSet();
    SessionRepository<?> sessions = new RedisSessionRepository(template);

    var ids = new ArrayList<String>();
    for (int user = 0; user < SESSIONS; user++) {
      ids.add(create(sessions, user));
    }
    for (var input = new Scanner(System.in); input.hasNextInt(); input.nextInt()) {
      for (int user = 0; user < SESSIONS; user++) {
        if (!rotateAndDelete(sessions, ids.get(user), user)) {
          throw new AssertionError("the session of user " + user + " is wrong or missing");
        }
        ids.set(user, create(sessions, user));
      }
      System.out.println("ok");
    }
    System.exit(0);
  }
}
