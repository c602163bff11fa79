/**
 * Clients of a simulated cluster that share a few keys. They send gets, ranges, puts, deletes and
 * transactions to any node. A transaction creates a key or replaces the value that the client read.
 *
 * No value is written twice, so a read identifies the write that it saw. One client has a session and retries
 * a write until it gets an answer. The other client has none, and may never learn the outcome.
 *
 * A write that may have been applied must never be recorded as rejected. `invariants/Linearizable.ts` checks
 * the history.
 */
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import { SessionId, type SessionSequence } from "../../src/domain/replication/log/Request.ts"
import { KvStore } from "../../src/services/store/KvStore.ts"
import type * as KvModel from "../linearizability/KvModel.ts"
import * as Calls from "../nemesis/Calls.ts"
import type { Answer } from "../nemesis/History.ts"
import { isDefinite, tagOf } from "./ClusterCalls.ts"
import type { Linearizable } from "./invariants/Linearizable.ts"
import type { World } from "./World.ts"

const keys = ["s0", "s1"] as const
/** A client gives up after this many rejections. */
const refusalsMax = 6
const pauseMillisMax = 250

type Store = KvStore["Service"]
type Write = Exclude<KvModel.Input, { readonly _tag: "Get" }>

/** The reason for a missing answer. `_tag` uses the store's error tags. */
interface Unanswered {
  readonly _tag: string
  readonly message: string
}

export class SharedKeys {
  private readonly world: World
  private readonly history: Linearizable

  constructor(world: World, history: Linearizable) {
    this.world = world
    this.history = history
  }

  get clients(): ReadonlyArray<Effect.Effect<void>> {
    return [this.client("plain", false), this.client("session", true)]
  }

  /** Reads all shared keys on this node. Returns `undefined` if the node does not answer. */
  scan(name: string): Effect.Effect<Answer | undefined> {
    const scan = this.callNode(name, (store) => Calls.scan(Calls.ofStore(store), "s", keys), 700)
    return this.history.run({ client: name, writes: [], isInSession: false }, scan)
  }

  private client(name: string, hasSession: boolean): Effect.Effect<void> {
    return Effect.gen({ self: this }, function* () {
      const { numbers } = this.world.sim
      const revisions = new Map<string, number>()
      let session: SessionId | undefined
      for (let number = 1; !this.world.isOver; number++) {
        yield* Effect.sleep(numbers.below(pauseMillisMax))
        const key = keys[numbers.below(keys.length)]!
        const isRead = numbers.below(3) === 0
        if (hasSession && session === undefined && !isRead) {
          session = yield* openSession(this.world, () => this.world.cluster.readyLeader())
        }
        if (hasSession && session === undefined && !isRead) continue
        const once = session === undefined ? undefined : { sessionId: session, sequence: number }
        const value = `value ${name}.${number}`
        const answer = isRead
          ? yield* this.read(name, key)
          : yield* this.write(name, this.drawWrite(key, value, revisions.get(key) ?? 0), once)
        // After an unanswered write, the client opens a new session instead of asking for the outcome.
        if (answer === undefined && !isRead) session = undefined
        for (const { input, output } of answer?.parts ?? [])
          rememberRevision(revisions, input.key, output)
      }
    })
  }

  private drawWrite(key: string, value: string, revision: number): Write {
    const choice = this.world.sim.numbers.below(10)
    if (choice < 3) return { _tag: "Put", key, value }
    if (choice < 5) return { _tag: "Delete", key }
    return { _tag: "PutIf", key, value, revision: choice < 7 ? 0 : revision }
  }

  private read(client: string, key: string): Effect.Effect<Answer | undefined> {
    const name = this.world.pick(this.world.cluster.openNames)
    if (name === undefined) return Effect.succeed(undefined)
    if (this.world.sim.numbers.below(4) === 0) return this.scan(name)
    const get = this.callNode(name, (store) => Calls.get(Calls.ofStore(store), key), 700)
    return this.history.run({ client, writes: [], isInSession: false }, get)
  }

  private write(client: string, input: Write, session: SessionSequence | undefined) {
    const invocation = { client, writes: [input], isInSession: session !== undefined }
    return this.history.run(invocation, this.writeWithRetries(input, session))
  }

  /** Sends a write. After an unknown outcome, only a write with a session is retried. */
  private writeWithRetries(input: Write, session: SessionSequence | undefined) {
    return Effect.gen({ self: this }, function* () {
      let isOpen = false
      let last: Unanswered = { _tag: "NotLeader", message: "no node was available" }
      for (let refusals = 0; refusals < refusalsMax && !this.world.isOver; ) {
        const name = this.target
        const call = (store: Store) => sendWrite(Calls.ofStore(store, session), input)
        const exit = yield* Effect.exit(
          name === undefined ? Effect.fail(last) : this.callNode(name, call)
        )
        if (Exit.isSuccess(exit)) return exit.value
        const isRefused = isDefinite(exit.cause)
        isOpen ||= !isRefused
        last = { _tag: tagOf(exit.cause), message: "" }
        if (last._tag === "SessionUnknown" || (session === undefined && isOpen)) break
        if (isRefused) refusals += 1
        yield* Effect.sleep(20 + this.world.sim.numbers.below(30))
      }
      return yield* Effect.fail(isOpen ? { ...last, _tag: "Unanswered" } : last)
    })
  }

  /** Calls one node once. */
  private callNode<E>(
    name: string,
    call: (store: Store) => Effect.Effect<Answer, E>,
    timeoutMillis?: number
  ): Effect.Effect<Answer, unknown> {
    const calling = this.world.call(name, Effect.flatMap(KvStore, call), timeoutMillis)
    return Effect.flatMap(calling, (answer) => {
      if (answer === "lost") return Effect.fail({ _tag: "Lost", message: "no answer" })
      return answer
    })
  }

  /** Usually picks the leader, because the other nodes reject writes. */
  private get target(): string | undefined {
    const { cluster, sim } = this.world
    const leader = sim.numbers.below(4) === 0 ? undefined : cluster.readyLeader()
    return leader ?? this.world.pick(cluster.openNames)
  }
}

/** Opens a session on the chosen node. Returns `undefined` unless the session is known to exist. */
export const openSession = (
  world: World,
  choose: () => string | undefined
): Effect.Effect<SessionId | undefined> =>
  Effect.gen(function* () {
    const { numbers } = world.sim
    const digits = Array.from({ length: 32 }, () => numbers.below(16).toString(16))
    const id = SessionId.make(digits.join(""))
    const name = choose()
    if (name === undefined) return undefined
    const opening = Effect.flatMap(KvStore, (store) => store.openSession(id))
    const answer = yield* world.call(name, opening)
    return answer !== "lost" && Exit.isSuccess(answer) ? id : undefined
  })

function sendWrite(writing: Calls.Writing, input: Write): Effect.Effect<Answer, Unanswered> {
  switch (input._tag) {
    case "Put":
      return Calls.put(writing, input.key, input.value)
    case "Delete":
      return Calls.remove(writing, input.key)
    case "PutIf":
      return Calls.putIf(writing, input)
  }
}

/** Remembers the revision that the client's next conditional write will compare against. */
function rememberRevision(
  revisions: Map<string, number>,
  key: string,
  output: KvModel.Output
): void {
  const revision = output._tag === "NotFound" || output._tag === "Deleted" ? 0 : output.revision
  if (revision !== undefined) revisions.set(key, revision)
}
