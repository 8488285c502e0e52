"""Runs pytest with only kvcluster's plugin. Loading all plugins would take most of the time."""

from importlib.metadata import entry_points

import pytest

# pytest finds the plugin by the name of its entry point only if the package is installed.
INSTALLED = any(point.name == "kvcluster" for point in entry_points(group="pytest11"))
PLUGIN_ARGS = ["-p", "kvcluster" if INSTALLED else "kvcluster.testing.pytest_plugin"]


def run(pytester, source, *options):
    """Runs the tests in `source`, or those that `options` name if it is None."""
    if source is not None:
        pytester.makepyfile(source)
    args = ["-p", "no:cacheprovider", "--strict-markers", *PLUGIN_ARGS, *options]
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
        return pytester.runpytest_subprocess(*args)
