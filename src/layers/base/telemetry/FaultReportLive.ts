/**
 * Builds a fault report, which contains the node's Sealog version, metrics, recent events and list of files.
 *
 * The report never includes the content of a file. Proof: `test/e2e/Report.test.ts`.
 */
import { readdirSync, statSync } from "node:fs"
import { release } from "node:os"
import { join } from "node:path"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import * as PrometheusMetrics from "effect/observability/PrometheusMetrics"
import type { NodeReport } from "../../../domain/server/api/AdminApi.ts"
import { version } from "../../../domain/Version.ts"
import { FaultReport } from "../../../services/base/FaultReport.ts"
import { Telemetry } from "../../../services/base/Telemetry.ts"
import { DataDirectory } from "../../../services/storage/DataDirectory.ts"
import * as PathAccess from "../runtime/PathAccess.ts"

type Files = (typeof NodeReport.Type)["files"]

/** The maximum number of files listed. A normal data directory has far fewer files. */
const filesMax = 256

/** Returns the path, size and mode of each file. A file that disappears during the listing is left out. */
export const filesIn = (directory: string): Files =>
  pathsIn(directory)
    .slice(0, filesMax)
    .flatMap((path) => {
      const stat = statSync(join(directory, path), { throwIfNoEntry: false })
      if (stat === undefined) return []
      return [{ path, bytes: stat.size, mode: (stat.mode & 0o777).toString(8) }]
    })

/** Does not enter `lost+found`, which only root may read. */
const pathsIn = (directory: string): ReadonlyArray<string> =>
  readdirSync(directory, { withFileTypes: true }).flatMap((entry) => {
    const { name } = entry
    if (entry.isFile() || name === "lost+found") return [name]
    const path = join(directory, name)
    const isFolder = statSync(path, { throwIfNoEntry: false })?.isDirectory() === true
    const inner = isFolder ? readdirSync(path, { recursive: true, encoding: "utf8" }) : []
    return [name, ...inner.map((each) => join(name, each))]
  })

/** Describes the Node.js version and the operating system. */
export const runtime = (): string =>
  `Node.js ${process.version}, ${process.platform} ${process.arch} ${release()}`

const make = Effect.gen(function* () {
  const { recentEvents } = yield* Telemetry
  const directory = Option.getOrUndefined(yield* Effect.serviceOption(DataDirectory))
  return FaultReport.of({
    read: Effect.map(PrometheusMetrics.format(), (metrics) => ({
      softwareVersion: version,
      runtime: runtime(),
      metrics,
      events: [...recentEvents()],
      files: directory && PathAccess.mayExist(directory.path) ? filesIn(directory.path) : []
    }))
  })
})

export const layer: Layer.Layer<FaultReport, never, Telemetry> = Layer.effect(FaultReport, make)
