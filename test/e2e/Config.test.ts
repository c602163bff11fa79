/** Flags can also be set in a file or in the environment, and reloading the file can change the log level. */
import { existsSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { assert, describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import type * as Scope from "effect/Scope"
import { answered } from "../../scripts/processes/Asking.ts"
import * as NodeProcess from "../../scripts/processes/NodeProcess.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import {
  assertRefused,
  json,
  sealog,
  sealogProcess,
  stop,
  temporaryDirectory
} from "../support/ProcessSealog.ts"

const live = (name: string, body: () => Effect.Effect<void, unknown, Scope.Scope>) =>
  it.live(name, () => Effect.scoped(body()))

describe("the configuration of a node", () => {
  live("can come from a file, which flags override and whose log level is reloaded on SIGHUP", () =>
    Effect.gen(function* () {
      const [place] = (yield* ProcessCluster.places(1)) as [ProcessCluster.Place]
      const path = join(yield* temporaryDirectory, "sealog.env")
      const lines = [
        "# of this node",
        `SEALOG_DATA_DIR="${place.directory}"`,
        "SEALOG_NAME=another",
        `SEALOG_LISTEN=${place.listen}`,
        `SEALOG_ENDPOINT=${place.listen}`,
        "SEALOG_BALLAST_BYTES=0"
      ]
      const write = (level: string) =>
        writeFileSync(path, `\u{feff}${[...lines, `SEALOG_LOG_LEVEL=${level}`, ""].join("\r\n")}`)
      write("none")
      const flags = ["--config", path, "--name", place.nodeName]
      const node = yield* Effect.flatMap(NodeProcess.start(["serve", ...flags]), NodeProcess.ready)
      expect(json(yield* sealog("status", "--json", "--config", path))).toMatchObject({
        nodeName: place.nodeName
      })
      const finish = ["upgrade", "finish", "--config", path]
      assert.strictEqual((yield* sealog(...finish)).code, 0)
      write("info")
      node.kill("SIGHUP")
      // The node handles the signal asynchronously, so repeat the command until it is logged.
      const repeatCommand = Effect.forever(sealog(...finish))
      const log = yield* Effect.raceFirst(node.said(/event=Administered/), repeatCommand)
      expect(log).not.toMatch(/event=Opened/)
    })
  )

  live(
    "is not reloaded on SIGHUP if there is no file, and the node keeps running unless its terminal has closed",
    () =>
      Effect.gen(function* () {
        const [place] = (yield* ProcessCluster.places(1)) as [ProcessCluster.Place]
        const service = yield* ProcessCluster.serveAt(place)
        service.kill("SIGHUP")
        yield* service.said(/nothing to reload/)
        // By default, Node.js opens a debugger on this signal.
        service.kill("SIGUSR1")
        yield* ProcessCluster.put([place], "k", "v")
        assert.notMatch((yield* stop(service, "SIGTERM")).stderr, /Debugger/)

        const inTerminal = ["sh", "-c", 'exec script -qec "exec $*" /dev/null', "sh"]
        const terminal = yield* ProcessCluster.startAt(place, [], { wrapper: inTerminal })
        yield* terminal.firstLine
        terminal.kill("SIGKILL")
        yield* terminal.end
        // The directory stays locked until the previous process has exited.
        const next = yield* answered(ProcessCluster.serveAt(place))
        assert.strictEqual(yield* ProcessCluster.get(place, "k"), "v")
        yield* stop(next, "SIGTERM")
      })
  )

  live(
    "is refused by a new node if it has an unknown SEALOG_ variable, while a node with data only warns",
    () =>
      Effect.gen(function* () {
        const [place] = (yield* ProcessCluster.places(1)) as [ProcessCluster.Place]
        const typo = { environment: { SEALOG_BOOTSTRP: "n1=127.0.0.1:7171,n2=127.0.0.1:7172" } }
        const refused = yield* ProcessCluster.startAt(place, [], typo)
        assertRefused(yield* refused.end, /there is no setting SEALOG_BOOTSTRP.*\(SettingUnknown\)/)
        assert.isFalse(existsSync(place.directory))

        const others = {
          ...{ SEALOG_FENCING: "3", SEALOG_SECRET_KEK: Buffer.alloc(32, 7).toString("base64") },
          // Kubernetes sets these variables for the services `sealog` and `sealog-peers`.
          ...{ SEALOG_SERVICE_HOST: "10.0.0.1", SEALOG_SERVICE_PORT_CLIENTS: "7070" },
          ...{ SEALOG_PORT: "tcp://10.0.0.1:7070", SEALOG_PEERS_PORT_7170_TCP_ADDR: "10.0.0.2" }
        }
        const kek = ["--kek-env", "SEALOG_SECRET_KEK"]
        const first = yield* ProcessCluster.serveAt(place, kek, { environment: others })
        yield* stop(first, "SIGTERM")
        const environment = { ...others, ...typo.environment }
        const again = yield* ProcessCluster.serveAt(place, kek, { environment })
        yield* again.said(/level=WARN.*there is no setting SEALOG_BOOTSTRP.*ignores it/)
      })
  )

  live(
    "is refused if its file has a malformed line, but a node that is already a member only warns",
    () =>
      Effect.gen(function* () {
        const [place, other] = (yield* ProcessCluster.places(2)) as [
          ProcessCluster.Place,
          ProcessCluster.Place
        ]
        const path = join(yield* temporaryDirectory, "sealog.env")
        writeFileSync(path, "SEALOG_LOG_LEVEL=\nSEALOG_KEK_FILE: kek\nSEALOG_KEK_ENV=\n")
        const bootstrap = ["--bootstrap", `${place.nodeName}=${place.peer}`]
        const waiting = yield* ProcessCluster.startAt(place, [
          "--peer-listen",
          place.peer,
          "--join",
          other.peer
        ])
        yield* waiting.said(/AdmissionWaiting/)
        yield* stop(waiting, "SIGTERM")
        const refused = yield* ProcessCluster.startAt(place, ["--config", path])
        expect((yield* refused.end).stderr).toMatch(/line 2: .*\(AdmissionRefused\)/)

        const first = yield* ProcessCluster.serveAt(place, bootstrap)
        expect((yield* stop(first, "SIGTERM")).stderr).not.toContain("is ignored")
        const again = yield* ProcessCluster.serveAt(place, [...bootstrap, "--config", path])
        yield* again.said(/WARN.*line 2: .*WARN.*line 3: .*--bootstrap is ignored/s)
        const status = yield* sealog("status", "--config", path, "--endpoint", place.listen)
        expect(status).toMatchObject({ code: 0, stderr: expect.stringContaining("line 2: ") })
        const guessing = yield* sealog("status", "--config", path)
        expect(guessing).toMatchObject({
          code: 1,
          stderr: expect.stringContaining("ConfigFileInvalid")
        })
      })
  )

  live(
    "may leave SEALOG_KEK_FILE empty, so that the node gets its KEK from SEALOG_KEK_COMMAND",
    () =>
      Effect.gen(function* () {
        const [place] = (yield* ProcessCluster.places(1)) as [ProcessCluster.Place]
        const environment = {
          SEALOG_KEK_FILE: "",
          SEALOG_KEK_COMMAND: `echo ${"1f".repeat(32)}`
        }
        yield* (yield* ProcessCluster.serveAt(place, [], { environment })).said(/FoundedSealed/)
      })
  )

  live("is refused if its file is missing or names an unknown setting", () =>
    Effect.gen(function* () {
      const path = join(yield* temporaryDirectory, "sealog.env")
      assertRefused(yield* sealog("status", "--config", path), /ENOENT/)
      writeFileSync(path, "SEALOG_LISTN=127.0.0.1:7070\n")
      assertRefused(
        yield* sealogProcess("serve", `--config=${path}`),
        /there is no setting SEALOG_LISTN.*\(ConfigFileInvalid\)/
      )
      writeFileSync(path, "SEALOG_LOG_LEVEL=loud\n")
      const options = ["--config", path, "--name", "n1", "--data-dir", yield* temporaryDirectory]
      assertRefused(
        yield* sealogProcess("serve", ...options, "--listen", "127.0.0.1:0"),
        /SEALOG_LOG_LEVEL.*"loud".*one of all, fatal.*\(LogLevelUnknown\)/
      )
    })
  )
})
