package turns;

import java.io.IOException;

/** What a program says to tests/applications/__main__.py, and hears from it. */
public final class Turns {
  private Turns() {}

  /** Returns when another node leads. */
  public static void haveTheLeaderKilled() throws IOException {
    System.out.println("at work");
    System.in.read();
  }

  /** Ends the program, with what it has seen. */
  public static void check(boolean holds, String seen) {
    System.out.println(seen);
    System.exit(holds ? 0 : 1);
  }
}
