/**
 * Keeps an exception in a program's callback from harming other calls. The exception is logged instead, and
 * the process later exits with an error.
 *
 * A caller resumes on the stack of the code that answers it: the engine, a socket's reader, or another call.
 * Effect runs the `onExit` of `runCallback`, and every observer of a fiber, on that stack too. Many of these
 * places are inside Effect, so the guard sits on the caller's fiber instead, but only while a call lasts.
 * If a later Effect changes how it resumes a fiber, calls work without the guard.
 * Proof: `test/layers/base/calls/CallerGuard.test.ts`, `test/package/FailedJob.test.ts`.
 */
import * as Cause from "effect/Cause"
import * as Channel from "effect/Channel"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import type * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Scope from "effect/Scope"
import * as Stream from "effect/Stream"
import { ClusterOperations } from "../../../services/client/ClusterOperations.ts"
import { Cutover } from "../../../services/encryption/Cutover.ts"
import { EncryptionAdmin } from "../../../services/encryption/EncryptionAdmin.ts"
import { ClusterAdmin } from "../../../services/membership/ClusterAdmin.ts"
import { Leadership } from "../../../services/membership/Leadership.ts"
import { KvStore } from "../../../services/store/KvStore.ts"
import { Leases } from "../../../services/store/Leases.ts"
import { Replica } from "../../../services/store/Replica.ts"
import { Watch } from "../../../services/store/Watch.ts"

/** Effect resumes a fiber through `evaluate`, which its types omit. It throws what an observer throws. */
interface Resumable extends Fiber.Fiber<unknown, unknown> {
  evaluate: (this: Resumable, ...args: Array<unknown>) => unknown
}

function evaluateOrLog(this: Resumable, ...args: Array<unknown>): unknown {
  try {
    const { evaluate }: Resumable = Object.getPrototypeOf(this)
    return evaluate.apply(this, args)
  } catch (error) {
    const message =
      "a callback of the program has thrown an exception; other calls are not affected"
    Effect.runForkWith(this.context)(Effect.logError(message, Cause.die(error)))
    // A job can fail in the step in which its last call ends.
    process.exitCode ||= 1
    return undefined
  }
}

/**
 * Guards the fiber that runs `call`, until `call` ends. The fiber stays guarded until it next waits, because
 * it still runs on the stack that answered it. That includes each fiber that it resumes meanwhile.
 */
export const ofEffect = <A, E, R>(call: Effect.Effect<A, E, R>): Effect.Effect<A, E, R> =>
  Effect.withFiber((fiber) => {
    const caller = fiber as unknown as Resumable
    const { evaluate } = caller
    // An outer call already guards this fiber, or Effect no longer keeps the method on the prototype.
    if (evaluate === undefined || evaluate !== Object.getPrototypeOf(fiber).evaluate) return call
    // Set the guard inside the finalizer's region, or an early interruption would leave it behind.
    // `Reflect.set` does not throw if the method is read-only.
    const guarded = Effect.suspend(() => {
      Reflect.set(caller, "evaluate", evaluateOrLog)
      return call
    })
    return Effect.onExitPrimitive(guarded, () => void Reflect.set(caller, "evaluate", evaluate))
  })

/** Guards each fiber while it opens `stream`, pulls from it, or closes it. */
export const ofStream = <A, E, R>(stream: Stream.Stream<A, E, R>): Stream.Stream<A, E, R> =>
  Stream.fromChannel(
    Channel.fromTransform((upstream, scope) => {
      const inner = Scope.makeUnsafe()
      const open = Channel.toTransform(Stream.toChannel(stream))(upstream, inner)
      return Effect.andThen(
        Scope.addFinalizerExit(scope, (exit) => ofEffect(Scope.close(inner, exit))),
        Effect.map(ofEffect(open), ofEffect)
      )
    })
  )

function ofResult(result: unknown): unknown {
  if (Effect.isEffect(result)) return ofEffect(result)
  return Stream.isStream(result) ? ofStream(result) : result
}

/** Guards every effect and stream that a service holds or returns. */
const ofService = <Service extends object>(service: Service): Service =>
  Object.fromEntries(
    Object.entries(service).map(([name, member]) => [
      name,
      typeof member === "function"
        ? (...args: ReadonlyArray<unknown>) => ofResult(member.apply(service, args))
        : ofResult(member)
    ])
  ) as Service

/** The services of a node or a client that a program can wait for. */
const keys: ReadonlyArray<Context.Key<unknown, object>> = [
  ClusterAdmin,
  ClusterOperations,
  Cutover,
  EncryptionAdmin,
  KvStore,
  Leadership,
  Leases,
  Replica,
  Watch
]

/** Guards the services of an assembled node or client. */
export const ofLayer = <A, E, R>(layer: Layer.Layer<A, E, R>): Layer.Layer<A, E, R> =>
  Layer.flatMap(layer, (services) =>
    Layer.succeedContext(
      keys.reduce((context, key) => {
        const service = Context.getOrUndefined(context, key)
        return service === undefined ? context : Context.add(context, key, ofService(service))
      }, services)
    )
  )
