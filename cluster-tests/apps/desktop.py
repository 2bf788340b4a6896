"""A display that nobody sees, with a session bus, for one app of GTK 4. It reads and operates the app's widgets."""

import dataclasses
import os
import re
import subprocess
from pathlib import Path

from system import ask, until

WIDTH, HEIGHT = 1200, 700
# Pixels of the border that GTK draws around a window.
FRAME = 5
# The button that scrolls down, and the most pixels that one click of it scrolls in a dialog.
WHEEL_DOWN, WHEEL_PIXELS = 5, 50
# This bus starts no programs by itself: a call that comes too early would start a second copy of the app.
BUS = """<busconfig><type>session</type><listen>{address}</listen><policy context="default">
<allow send_destination="*"/><allow receive_sender="*"/><allow own="*"/></policy></busconfig>"""
QUIET = {"stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}
GTK = {
    "GDK_BACKEND": "x11",
    "GDK_DISABLE": "gl,vulkan",
    "GSK_RENDERER": "cairo",
    "GTK_USE_PORTAL": "0",
    "GSETTINGS_BACKEND": "memory",
    # The usual monitor takes a network with only a loopback interface for none.
    "GIO_USE_NETWORK_MONITOR": "base",
}


@dataclasses.dataclass
class Widget:
    """A visible widget, as a screen reader gets it."""

    # Its name on the bus, and its path.
    reference: list[str]
    role: str
    name: str
    # The centre, in pixels from the corner of its window.
    x: int
    y: int
    is_enabled: bool
    children: list[Widget]

    @classmethod
    def parse(cls, fields):
        return cls(**{**fields, "children": [cls.parse(child) for child in fields["children"]]})

    def walk(self):
        yield self
        for child in self.children:
            yield from child.walk()


@dataclasses.dataclass
class Window:
    is_dialog: bool = False
    height: int = 0
    widgets: list[Widget] = dataclasses.field(default_factory=list)

    def all(self, role, name=None):
        return [one for top in self.widgets for one in top.walk() if one.role == role and name in (None, one.name)]


class Display:
    """An X server for the programs of one home."""

    def __init__(self, home):
        self.home = home
        reader, writer = os.pipe()
        # Each process has its own /tmp, so only the abstract socket is shared.
        screen = ["-screen", "0", f"{WIDTH}x{HEIGHT}x24", "-nolisten", "tcp", "-nolisten", "unix", "-noreset"]
        home.start("Xvfb", "-displayfd", writer, *screen, pass_fds=[writer], **QUIET)
        os.close(writer)
        with os.fdopen(reader) as pipe:
            home.environment["DISPLAY"] = f":{int(pipe.readline())}"

    def xdotool(self, *words):
        return self.home.run("xdotool", *words).stdout

    def screenshot(self, path):
        self.home.run("sh", "-c", "xwd -root -silent | xwdtopnm 2>/dev/null | pnmtopng >screen.png")
        path.with_suffix(".png").write_bytes((self.home.path / "screen.png").read_bytes())


class Desktop(Display):
    def __init__(self, home):
        super().__init__(home)
        bus = home.path / "bus"
        address = f"unix:path={bus}"
        home.environment |= GTK
        home.environment |= {
            "DBUS_SESSION_BUS_ADDRESS": address,
            "AT_SPI_BUS_ADDRESS": address,
        }
        home.write(".config/gtk-4.0/settings.ini", "[Settings]\ngtk-enable-animations=0\ngtk-cursor-blink=0\n")
        home.start(
            "dbus-daemon", "--nofork", f"--config-file={home.write('bus.conf', BUS.format(address=address))}", **QUIET
        )
        until("the bus", bus.exists)
        home.start("/usr/libexec/at-spi2-registryd", **QUIET)
        script = home.write("bus_client.py", Path(__file__).with_name("bus_client.py").read_text())
        self.client = home.start("python3", script, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        until("the registry of widgets", lambda: self.has_name("org.a11y.atspi.Registry"))

    def call(self, name, path, method, arguments=None):
        """Calls a method over the bus. `arguments` is a tuple in GVariant's text format."""
        return ask(self.client, "call", name, path, method, arguments)

    def has_name(self, name):
        return self.call("org.freedesktop.DBus", "/", "org.freedesktop.DBus.NameHasOwner", f"('{name}',)")[0]

    def activate(self, name, path, action, parameter=None):
        """Runs an action of the app, as a menu does."""
        parameters = "@av []" if parameter is None else f"[<{parameter}>]"
        self.call(name, path, "org.gtk.Actions.Activate", f"('{action}', {parameters}, @a{{sv}} {{}})")

    def window(self):
        """The app's newest window. It is empty if there is none, or if a widget disappears meanwhile."""
        try:
            fields = ask(self.client, "newest_window")
        except RuntimeError:
            return Window()
        return Window(**{**fields, "widgets": [Widget.parse(one) for one in fields["widgets"]]}) if fields else Window()

    def press(self, name):
        """Presses a button of the newest window, once it is enabled."""
        buttons = until(
            f"the button {name}", lambda: [one for one in self.window().all("button", name) if one.is_enabled]
        )
        self.call(*buttons[-1].reference, "org.a11y.atspi.Action.DoAction", "(0,)")

    def bring_forward(self, window):
        """Gajim opens some dialogs behind its main window."""
        geometries = self.xdotool("search", "--onlyvisible", "--name", "", "getwindowgeometry", "%@")
        for id in re.findall(rf"Window (\d+)\n.*\n.*x{window.height}\n", geometries):
            self.home.run("xdotool", "windowraise", id, "windowfocus", id, check=False)

    def click(self, role, name=None, select=None):
        """Scrolls the newest window to a widget, and clicks it once it has stopped moving. Without a window manager,
        each window is in the corner of the screen. `select` reduces a window's widgets, if role and name do not. The
        last one counts."""
        places = [None]

        def place():
            window = self.window()
            widgets = select(window) if select else window.all(role, name)
            if not widgets or not (widget := widgets[-1]).is_enabled:
                return None
            if window.is_dialog and places == [None]:
                self.bring_forward(window)
            places.append((widget.x + FRAME, widget.y + FRAME))
            bottom = window.height - 4 * FRAME
            if widget.y > bottom:
                clicks = 1 + (widget.y - bottom) // WHEEL_PIXELS
                self.xdotool("mousemove", 2 * FRAME, bottom, "click", "--repeat", clicks, "--delay", 1, WHEEL_DOWN)
                return None
            return places[-1] == places[-2] and places[-1]

        self.xdotool("mousemove", *until(f"the {role} {name or ''}", place), "click", 1)

    def type(self, text):
        """Types ASCII into the widget that has the focus, and presses Return."""
        self.xdotool("type", "--delay", 2, "--", text)
        self.xdotool("key", "Return")
