/** Follows the manual's steps for restoring embedded members, with the programs of that page. */
import { renameSync, rmSync, symlinkSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { assert, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { answered } from "../../scripts/processes/Asking.ts"
import { keptPorts } from "../../scripts/processes/KeptPort.ts"
import * as NodeProcess from "../../scripts/processes/NodeProcess.ts"
import { keepsCompiled } from "../../scripts/processes/ProgramRun.ts"
import * as Quiet from "../../scripts/processes/Quiet.ts"
import * as Manual from "../support/Manual.ts"
import { sealog, stop, temporaryDirectory } from "../support/ProcessSealog.ts"

const root = join(import.meta.dirname, "../..")
const [member, restore] = Array.from(
  Manual.page("embed/members").matchAll(/^ *```ts\n(.*?)^ *```$/gms),
  ([, text]) => text!
) as [string, string]
const names = ["n1", "n2", "n3"]

it.live(
  "embedded members form one cluster again after the manual's restore, even if each was restored",
  () =>
    Effect.gen(function* () {
      const folder = yield* temporaryDirectory
      symlinkSync(join(root, "node_modules"), join(folder, "node_modules"))
      const ports = yield* keptPorts(3)
      const start = (name: string, text: string) => {
        const program = join(folder, `${name}.mts`)
        const local = text
          .replace('"sealog"', JSON.stringify(join(root, "src/index.ts")))
          .replace(/:727(\d)"/g, (_, number) => `:${ports[number - 1]}"`)
        writeFileSync(program, local)
        // `said` reads only stderr.
        const wrapper = ["sh", "-c", 'cd "$0" && exec "$@" >&2', folder]
        return NodeProcess.start([name], { program, wrapper, environment: keepsCompiled })
      }
      const at = (name: string, ...line: ReadonlyArray<string>) =>
        sealog(...line, "--endpoint", join(folder, `member-${name}/SOCKET`))
      /** Waits until the command succeeds with such an output. */
      const output = (pattern: RegExp, name: string, ...line: ReadonlyArray<string>) =>
        answered(
          Effect.map(at(name, ...line), ({ code, stdout }) =>
            code === 0 ? (pattern.exec(stdout) ?? undefined) : undefined
          )
        )
      const stopAll = (nodes: ReadonlyArray<Effect.Success<ReturnType<typeof start>>>) =>
        Effect.forEach(nodes, (node) => stop(node, "SIGTERM"))

      const serve = (name: string, text: string = member) =>
        Effect.tap(start(name, text), ({ said }) => said(/wrote revision/))
      const serveAll = Effect.forEach(names, (name) => serve(name), { concurrency: "unbounded" })

      const founders = yield* serveAll
      yield* at("n1", "kv", "put", "token", "old")
      yield* at("n1", "snapshot", "save", "--out", join(folder, "monday.snapshot"))
      yield* stopAll(founders)
      for (const name of names) renameSync(join(folder, `member-${name}`), join(folder, name))

      for (const name of names) {
        const restored = yield* (yield* start("restore", restore.replaceAll("n1", name))).end
        assert.strictEqual(restored.code, 0, restored.stderr)
      }
      const peerListen = (name: string) => `peerListen: "127.0.0.1:727${name[1]}"`
      const usual = (name: string) => member.replace("bootstrap:", `${peerListen(name)}, $&`)
      // A supervisor's restart is refused too.
      for (const name of ["n2", "n2", "n3"]) {
        const node = yield* start(name, usual(name))
        yield* node.said(/put this node first|wrote revision/)
        expect(node.stderr()).toContain("put this node first")
        yield* node.end
      }
      yield* stopAll([
        yield* serve("n3", member.replace(/bootstrap: { (.*), (n3: ".*?")/, "bootstrap: { $2, $1"))
      ])
      yield* stopAll([yield* serve("n3", usual("n3"))])
      for (const name of names.slice(1)) rmSync(join(folder, `member-${name}`), { recursive: true })

      const first = yield* serve("n1", usual("n1"))
      const joined = []
      for (const name of names.slice(1)) {
        const [, invitation] = yield* output(/--join (\S+)/, "n1", "member", "invite")
        const options = `${peerListen(name)}, join: "${invitation}"`
        joined.push(yield* serve(name, member.replace(/bootstrap: .*/, options)))
      }
      yield* Quiet.wait(names.map((name) => ({ directory: join(folder, `member-${name}`) })))
      expect((yield* at("n1", "status")).stdout).toMatch(/( voter +(Leader|Follower).*){3}/s)
      yield* stopAll([...joined, first])

      yield* serveAll
      expect((yield* at("n3", "kv", "get", "token")).stdout.trim()).toBe("old")
    })
)
