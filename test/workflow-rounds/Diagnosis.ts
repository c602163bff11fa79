/** Describes an application that hangs: its unfinished messages, locks, journal and the runners' output. */
import * as Effect from "effect/Effect"
import type * as NodeProcess from "../../scripts/processes/NodeProcess.ts"
import type { Request } from "../../src/layers/library/effect-cluster/MessageRecords.ts"
import * as MessageRecords from "../../src/layers/library/effect-cluster/MessageRecords.ts"
import {
  bytesOf,
  decodeJson,
  entriesOf,
  textOf
} from "../../src/layers/library/effect-cluster/Records.ts"
import { KvStore } from "../../src/services/store/KvStore.ts"
import type { Event } from "./Journal.ts"

export type Process = NodeProcess.Running & { readonly name: string; readonly port: number }

const eventsMax = 50
const outputCharactersMax = 4_000
const storeMillisMax = 30_000

/** Kills the runners, because their output is available only after their end. */
export const of = Effect.fnUntraced(function* (
  what: string,
  events: ReadonlyArray<Event>,
  runners: ReadonlyArray<Process>
) {
  const store = yield* storeLines.pipe(
    Effect.timeout(storeMillisMax),
    Effect.catch((failure) => Effect.succeed([`The store cannot be read: ${failure}`]))
  )
  const [order] = /\bo\d+\b/.exec(what) ?? []
  const lines = events
    .map((event) => `  ${Object.values(event).join(" ")}`)
    .filter(
      (line, at) => at >= events.length - eventsMax || line.split(/\W/).includes(order ?? "Ready")
    )
  return [
    ...store,
    `The last ${eventsMax} events of the journal, and earlier events of ${order ?? "starting runners"}:`,
    ...lines,
    ...(yield* Effect.forEach(runners, outputOf))
  ].join("\n")
})

const outputOf = Effect.fnUntraced(function* ({ end, ended, kill, name, port }: Process) {
  const state = ended() ? `ended with ${ended()?.signal ?? ended()?.code}` : "running"
  kill("SIGKILL")
  const { stderr, stdout } = yield* Effect.orDie(end)
  return `Output of ${name} (port ${port}, ${state}):\n${(stdout + stderr).slice(-outputCharactersMax)}`
})

const storeLines = Effect.gen(function* () {
  const store = yield* KvStore
  const all = (yield* entriesOf(store, { _tag: "Prefix", prefix: bytesOf("cluster/") })).entries
  const keys = MessageRecords.keysUnder("cluster/message/")
  const values = new Map(all.map(({ key, value }) => [textOf(key), textOf(value)]))
  const messages = all
    .filter(({ key }) => textOf(key).startsWith("cluster/message/request/"))
    .map((entry) => {
      const { deliverAt, envelope } = decodeJson<Request>(entry)
      const { address, payload, requestId, tag } = envelope
      const isPending = values.has(textOf(keys.pending(requestId, deliverAt)))
      const exit = values.get(textOf(keys.exit(requestId)))
      const line = `  ${requestId} ${MessageRecords.addressText(address)} ${tag} ${JSON.stringify(payload)}`
      return {
        execution: address.entityId,
        isOpen: isPending || exit === undefined || exit.includes('"Suspended"'),
        line: `${line} ${isPending ? "pending" : "not pending"}, reply: ${exit ?? "none"}`
      }
    })
  const open = new Set(messages.filter(({ isOpen }) => isOpen).map(({ execution }) => execution))
  return [
    "Messages of executions with a pending or suspended request:",
    ...messages.filter(({ execution }) => open.has(execution)).map(({ line }) => line),
    "Runners and locks:",
    ...[...values].flatMap(([key, value]) =>
      key.startsWith("cluster/message/") ? [] : [`  ${key} ${value}`]
    )
  ]
})
