"""Records a failover in `kvcluster lab` as the animation that the README shows.

After `./dev test`, run `.venv/bin/python tools/docs/record_lab.py` on an idle machine. The frames
are screenshots of the real lab, played at their real speed. Only the captions are added. On a busy
machine, the frames differ more, and the file can exceed the 1 MB that the README's test allows.
"""

import io
import os
import re
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from PIL import Image
from playwright.sync_api import Page, expect, sync_playwright

ANIMATION = Path(__file__).resolve().parents[2] / "docs/course/lab.gif"
FRAME_MS = 250
TIMEOUT_MS = 120_000
ADD_CAPTION = """() => {
  const caption = document.createElement("p");
  caption.id = "caption";
  caption.style = `margin: 0 -.5rem; padding: .6rem 1rem; font-size: 1.25rem; font-weight: 700;
                   color: white; background: #1d2330`;
  document.body.prepend(caption);
}"""


class Recording:
    """Screenshots of the lab, and the time for which each one is shown."""

    def __init__(self, page: Page) -> None:
        self._page = page
        self._screenshots: list[bytes] = []
        self._durations_ms: list[int] = []
        page.evaluate(ADD_CAPTION)

    def scene(self, caption: str, *, frames: int) -> None:
        """Records the page under a caption."""
        self._page.locator("#caption").evaluate("(p, text) => { p.textContent = text; }", caption)
        for _ in range(frames):
            start = time.monotonic()
            self._screenshots.append(self._page.screenshot())
            self._page.wait_for_timeout(max(0, FRAME_MS - 1000 * (time.monotonic() - start)))
            self._durations_ms.append(round(1000 * (time.monotonic() - start)))

    def gif(self) -> bytes:
        """Encodes the frames with one palette, so that each stores only the changed pixels."""
        frames = [Image.open(io.BytesIO(png)).convert("RGB") for png in self._screenshots]
        # The middle frame shows the killed node, and therefore has every color.
        palette = frames[len(frames) // 2].quantize(256, Image.Quantize.MAXCOVERAGE)
        first, *rest = (f.quantize(palette=palette, dither=Image.Dither.NONE) for f in frames)
        output = io.BytesIO()
        first.save(
            output, "GIF", save_all=True, append_images=rest, duration=self._durations_ms, loop=0
        )
        return output.getvalue()


@contextmanager
def running_lab() -> Iterator[str]:
    """Runs `kvcluster lab`, and yields its URL."""
    command = [sys.executable, "-m", "kvcluster", "lab"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as lab:
        assert lab.stdout is not None
        try:
            yield lab.stdout.readline().removeprefix("lab: ").strip()
        finally:
            lab.send_signal(signal.SIGINT)
            lab.communicate()


def record_failover(page: Page) -> bytes:
    """Kills and restarts the leader under load, and returns the animation."""
    recording = Recording(page)
    load = page.get_by_label("Load")
    load.select_option("100")
    expect(page.locator("#metrics [data-field=acknowledged]")).to_have_text(re.compile(r"\d{3}"))
    recording.scene("1. Three nodes replicate a stream of writes.", frames=12)

    page.get_by_role("button", name="Kill leader").click()
    killed = page.locator("#nodes tr[data-state=down]")
    expect(killed).to_be_visible()
    recording.scene("2. The leader is killed. The others elect a new one.", frames=12)
    expect(page.locator("#nodes tr[data-state=leader]")).to_have_count(1)
    recording.scene("3. Writes continue on two nodes. The third falls behind.", frames=12)

    killed.get_by_role("button", name="Restart").click()
    recording.scene("4. The old leader restarts and catches up.", frames=12)

    load.select_option("0")
    expect(page.locator("#verdict")).to_contain_text("all 3 nodes have the same checksum")
    recording.scene("5. The writes stop. Equal checksums show equal data.", frames=14)
    return recording.gif()


def main(output: Path) -> None:
    expect.set_options(timeout=TIMEOUT_MS)
    with running_lab() as url, sync_playwright() as playwright:
        browser = playwright.chromium.launch(
            executable_path=shutil.which("chromium"),
            args=["--no-sandbox"] if os.geteuid() == 0 else [],
        )
        page = browser.new_page(viewport={"width": 1366, "height": 700})
        page.set_default_timeout(TIMEOUT_MS)
        page.goto(url)
        animation = record_failover(page)
    output.write_bytes(animation)
    print(f"wrote {len(animation)} bytes to {output}")


if __name__ == "__main__":
    main(Path(sys.argv[1]) if len(sys.argv) > 1 else ANIMATION)
