#!/usr/bin/python3
"""Runs each part of the tutorial on hosts with systemd, and compares the sample outputs with the real ones."""
import argparse
import re
import sys

from hosts import (NODES, PASSWORD, SOURCE, Host, boot_with_server, code_blocks, follow, isolate, manual_section, manual_steps,
                   tutorial_steps, wait_for)

PAGE = "getting-started.md"
Hosts = dict[int, Host]

# These parts of an output may differ between two runs. The widths of a table's columns depend on them.
VARIABLE = {
    r"\d{4}-\d\d-\d\d[T ][\d:.]+(Z|\+00)?": "TIME",
    r"\b[\d.]+ ?(s|ms)\b": "DURATION",
    r"\b[0-9A-F]+/[0-9A-F]{6,8}\b": "POSITION",
    r"-+": "-",
    r" +": " ",
}


def normalized_lines(text: str) -> list[str]:
    for pattern, replacement in VARIABLE.items():
        text = re.sub(pattern, replacement, text)
    return [line.strip() + "\n" for line in text.splitlines() if line.strip()]


def matches(sample: str, output: str) -> bool:
    """In a sample, three dots stand for any part of a line. On a line of their own, they stand for any number of lines."""
    lines = (r"(?:.*\n)*" if line == "...\n" else re.escape(line).replace(re.escape("..."), ".*") for line in normalized_lines(sample))
    return bool(re.fullmatch("".join(lines), "".join(normalized_lines(output))))


def demo(hosts: Hosts, heading: str) -> list[str]:
    host = hosts[5]
    _, reads, kill, recover = code_blocks(manual_section(PAGE, heading), "sh")
    host.run("apt install ./pgherd_*.deb")
    outputs = [host.run(script) for script in ("pgherd demo --detach", reads, kill, recover)]
    host.run("pgherd demo --stop")
    return outputs


def pooling(hosts: Hosts, heading: str) -> list[str]:
    def as_user(script: str) -> str:
        return hosts[5].run("cd /tmp; runuser -u nobody -- bash -e", typed=script.replace("secret", PASSWORD))

    admit, configure, serve, connect = (script for _, script in manual_steps(PAGE, heading))
    outputs = [hosts[10].run(admit), as_user(configure)]
    as_user(serve.strip() + " >log 2>&1 </dev/null & echo $! >pid")
    outputs += [wait_for("pgherd to start", lambda: as_user("grep -q 'primary: node=0' log; cat log")), as_user(connect)]
    as_user("kill $(cat pid)")
    return outputs


def three_nodes(hosts: Hosts, _: str) -> list[str]:
    return follow(hosts, tutorial_steps())


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--pgherd", default=str(SOURCE / "bin/pgherd"))
    isolate(parser.parse_args().pgherd)
    hosts, differences = boot_with_server((5, *NODES)), 0
    for heading, run in ("Running the demo", demo), ("Pooling for one server", pooling), ("From one server to three nodes", three_nodes):
        for sample, output in zip(code_blocks(manual_section(PAGE, heading), "output"), run(hosts, heading), strict=True):
            if not matches(sample, output):
                differences += 1
                print(f"'{heading}' shows:\n{sample}but the output is:\n{output}\n")
    if differences:
        sys.exit(f"{differences} sample outputs of docs/{PAGE} are wrong")
    print("ok sample outputs")


if __name__ == "__main__":
    main()
