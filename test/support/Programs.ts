/** The programs that only some tests need. */
import { spawnSync } from "node:child_process"
import { TestRunner } from "vitest"

/** Skips the running test, with the reason, if the program is not installed. Not for concurrent tests. */
export function skipWithout(program: "openssl" | "perl" | "python3"): void {
  const { status } = spawnSync("/bin/sh", ["-c", `command -v ${program}`])
  TestRunner.getCurrentTest()?.context.skip(status !== 0, `${program} is not installed`)
}
