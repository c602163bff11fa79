/** SPEC §16: a store that continues a backup, a directory or an export never repeats a revision. */
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import * as NodeServices from "@effect/platform-node/NodeServices"
import { expect, it } from "@effect/vitest"
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as Logger from "effect/Logger"
import { ExportWriter } from "../../../../src/domain/store/kv/ExportFormat.ts"
import {
  KekProviderNone,
  Kv,
  KvStore,
  NodeName,
  NodeProcedures,
  NodeStatus,
  restoreSnapshot,
  runProcedure,
  Sealog
} from "../../../../src/index.ts"
import * as Recovery from "../../../../src/layers/node/restore/Recovery.ts"
import * as InputFile from "../../../../src/layers/procedures/InputFile.ts"
import * as KvImport from "../../../../src/layers/procedures/KvImport.ts"
import { temporaryDirectory } from "../../../support/ProcessSealog.ts"

const nodeName = NodeName.make("n1")
const on = (directory: string) =>
  Effect.provide(Sealog.layerKv({ directory, nodeName }), { local: true })

const inMinute = (minute: number) =>
  Effect.provideServiceEffect(
    Clock.Clock,
    Clock.clockWith((clock) => {
      const millis = Date.UTC(2030, 0, 1, 0, minute)
      const date = { currentTimeMillis: Effect.succeed(millis) }
      return Effect.succeed(Object.create(clock, Object.getOwnPropertyDescriptors(date)))
    })
  )

const ways = {
  restore: (at, directory) =>
    runProcedure(restoreSnapshot({ from: at("backup"), directory, nodeName })),
  recovery: (at, into) => Recovery.recover({ directory: at("old"), into, keepsAccess: false }),
  import: (at, directory) =>
    Effect.all([KvStore, InputFile.open(at("export"))]).pipe(
      Effect.flatMap(([store, input]) => runProcedure(KvImport.make(store, input))),
      on(directory)
    )
}

it.live.each(Object.entries(ways))(
  "a second %s begins above the first one's writes",
  ([name, way]) =>
    Effect.gen(function* () {
      const folder = yield* temporaryDirectory
      const at = (name: string) => join(folder, name)
      const save = runProcedure(NodeProcedures.saveSnapshot({ to: at("backup") }))
      const [{ revision }] = yield* on(at("old"))(Effect.all([Kv.put("a", "1"), save]))
      const writer = new ExportWriter()
      const end = { firstRevision: revision, lastRevision: revision }
      writeFileSync(at("export"), writer.header() + writer.end(end))
      const highest = { revision: 1e9, term: 1e9 }
      for (const minute of [1, 2]) {
        const directory = at(`new${minute}`)
        yield* inMinute(minute)(way(at, directory))
        const [first, last, { term }] = yield* Effect.all([
          Kv.put("a", "2"),
          Kv.put("a", "3"),
          NodeStatus.useSync(({ read }) => read())
        ]).pipe(on(directory))
        expect(first.revision).toBeGreaterThan(highest.revision)
        // A leader's term is the fencing number of a state machine, which has no export.
        if (name !== "import") expect(term).toBeGreaterThan(highest.term)
        Object.assign(highest, { revision: last.revision, term })
      }
    }).pipe(Effect.provide([KekProviderNone.layer, NodeServices.layer, Logger.layer([])]))
)
