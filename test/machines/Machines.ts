/**
 * The script of `npm run -s verify -- machines`: the demo on several hosts, plus the scenes that need such
 * hosts.
 */
import { statSync } from "node:fs"
import { join } from "node:path"
import * as Effect from "effect/Effect"
import * as Demonstration from "../../scripts/demo/Demonstration.ts"
import { NotAsItMustBe, type Stage } from "../../scripts/demo/Scenes.ts"
import * as Writers from "../../scripts/demo/Writers.ts"
import * as DiskScan from "../../scripts/processes/DiskScan.ts"
import * as TemporaryDirectory from "../../scripts/processes/TemporaryDirectory.ts"
import * as CommandInProcess from "../support/CommandInProcess.ts"
import * as Clients from "./Clients.ts"
import * as Hardships from "./Hardships.ts"
import * as Hosts from "./Hosts.ts"

const millis = 20
const spare = "n4"
const clients = ["c1", "c2"] as const
/** One host sends this to another in plaintext. Finding it proves that the search works. */
const control = "said-in-clear-by-the-hosts"

/** Every key and value that is written contains one of these strings. */
const needles = [Writers.prefix, "control-", "canary-", "sealed-", "said-by-"]

/** Runs all scenes. The packet capture exists until the scope closes. */
export const run = Effect.fnUntraced(function* (say: Stage["say"]) {
  const directory = yield* TemporaryDirectory.make("machines")
  const hosts = yield* Hosts.make({
    directory,
    names: [...Demonstration.names, spare, ...clients],
    millis
  })
  const secret = join(directory, "secret")
  const { code, stderr } = yield* CommandInProcess.run(["secret", "generate", "--out", secret])
  if (code !== 0) return yield* new NotAsItMustBe({ message: stderr.trim() })
  const sendControl = `echo ${control} > /dev/udp/${hosts.addressOf("n2")}/9`
  yield* hosts.on("n1", "bash", "-c", sendControl)
  yield* say(`${hosts.places.size} hosts, ${millis} ms apart; one secret for the founders`)
  const { errors, report } = yield* Demonstration.run(say, {
    cluster: { places: hosts.places, flags: ["--bootstrap-secret", secret] },
    isApart: true,
    beforeTheEnd: (stage) => Hardships.endure(stage, hosts, spare)
  })
  yield* Clients.run({ directory, hosts, nodes: Demonstration.names, clients, secret, say })
  const path = yield* hosts.packets
  const [isFound, ...matches] = yield* Effect.promise(() =>
    DiskScan.scanFile(path, [control, ...needles])
  )
  if (!isFound) return yield* new NotAsItMustBe({ message: "the search for packets finds nothing" })
  const packets = { path, bytes: statSync(path).size }
  return { errors, report, packets, inClear: needles.filter((_, at) => matches[at]) }
})
