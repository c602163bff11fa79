/** `sealog report` prints a node's diagnostics, and none of the data that the node stores. */
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import {
  freshInPlaintext,
  json,
  sealog,
  serve,
  stop,
  temporaryDirectory
} from "../support/ProcessSealog.ts"

it.live(
  "`sealog report` collects a node's status, events, metrics and file list without secrets, and also works for a stopped node",
  () =>
    Effect.gen(function* () {
      const options = yield* freshInPlaintext
      const node = yield* serve(options)
      const at = ["--endpoint", node.address]
      yield* sealog("kv", "put", "canary-key", "canary-value", ...at)
      yield* sealog("encryption", "enable-storage-envelope", ...at)
      const of = (
        (directory) => (name: string) =>
          join(directory, name)
      )(yield* temporaryDirectory)
      const read = (path: string) => JSON.parse(readFileSync(path, "utf8"))

      expect(json(yield* sealog("report", "--json", "--out", of("one"), ...at))).toMatchObject({
        isAnswered: true
      })
      const report = read(of("one"))
      expect(report).toMatchObject({ status: { nodeName: "a" }, members: [{ nodeName: "a" }] })
      const { events, files, metrics } = report.node
      expect(JSON.parse(events[0])).toMatchObject({ event: "Opened" })
      expect(metrics).toMatch(/^sealog_revision\{.*\} 1$/m)
      const paths = files.map(({ path }: { readonly path: string }) => path)
      expect(paths).toEqual(expect.arrayContaining(["NODE-KEY", "log/data.mdb"]))
      expect(readFileSync(of("one"), "utf8")).not.toMatch(/canary|PRIVATE/)

      yield* stop(node, "SIGTERM")
      const down = ["report", "--out", of("two"), "--data-dir", options.directory, ...at]
      expect((yield* sealog(...down)).stdout).toMatch(/the node did not answer/)
      expect(read(of("two"))).toMatchObject({ unanswered: { error: "EndpointUnreachable" } })
      expect(read(of("two")).files.length).toBeGreaterThan(3)
    })
)
