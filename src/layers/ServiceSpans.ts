/**
 * Adds spans such as `KvStore.put` and `Cutover.dryRun` to the public services, for programs with a tracer.
 *
 * A span covers one call, not one log entry. Without a tracer, a call costs almost nothing extra. Spans go to
 * an outside collector, so they hold only sizes and counts. A span never holds a key, a value, a request or
 * an answer. Proof: `test/layers/ServiceSpans.test.ts`.
 */
import * as Effect from "effect/Effect"
import type * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as References from "effect/References"
import * as Tracer from "effect/Tracer"
import { Cutover } from "../services/cutover/Cutover.ts"
import { EncryptionAdmin } from "../services/encryption/EncryptionAdmin.ts"
import { KvStore } from "../services/requests/KvStore.ts"
import type { Replica } from "../services/requests/Replica.ts"
import { Watch } from "../services/requests/Watch.ts"
import * as GivenBytes from "./GivenBytes.ts"

/** The attributes of a span: sizes, counts and fixed words. */
export type Attributes = Readonly<Record<string, number | string>>

/** The methods of a service that get a span, each with a function from its arguments to attributes. */
export type SpansOf<Service> = {
  readonly [Method in keyof Service]?: Service[Method] extends Effect.Effect<unknown, unknown>
    ? () => Attributes
    : Service[Method] extends (...args: infer Args) => Effect.Effect<unknown, unknown>
      ? (...args: Args) => Attributes
      : never
}

type AnyCall = Effect.Effect<unknown, unknown>
type Describe = (...args: ReadonlyArray<unknown>) => Attributes

/** Returns the service with spans named `name.method` on these methods. Other methods are unchanged. */
export function withSpans<Service extends object>(
  name: string,
  service: Service,
  spans: SpansOf<Service>
): Service {
  const wrapped = Object.entries<Describe>(spans as Record<string, Describe>).map(
    ([method, describe]) => {
      const original = service[method as keyof Service] as
        | AnyCall
        | ((...args: Array<unknown>) => AnyCall)
      const spanName = `${name}.${method}`
      return [
        method,
        Effect.isEffect(original)
          ? traced(original, spanName, describe, [])
          : (...args: Array<unknown>) => traced(original(...args), spanName, describe, args)
      ]
    }
  )
  return { ...service, ...Object.fromEntries(wrapped) }
}

const none = (): Attributes => ({})

export const kvStore = (service: KvStore["Service"]): KvStore["Service"] =>
  withSpans("KvStore", service, {
    put: (key, value) => ({ keyBytes: key.length, valueBytes: value.length }),
    delete: (key) => ({ keyBytes: key.length }),
    get: (key) => ({ keyBytes: key.length }),
    range: ({ limit }) => ({ limit }),
    txn: ({ compares, onFailure, onSuccess }) => ({
      compares: compares.length,
      onSuccess: onSuccess.length,
      onFailure: onFailure.length
    }),
    openSession: none,
    closeSession: none
  })

export const replica = (service: Replica["Service"]): Replica["Service"] =>
  withSpans("Replica", service, {
    propose: (request) => ({ requestBytes: request.length }),
    proposeOnce: (request) => ({ requestBytes: request.length }),
    read: (query) => ({ queryBytes: query.length }),
    openSession: none,
    closeSession: none,
    caughtUp: none
  })

export const encryptionAdmin = (service: EncryptionAdmin["Service"]): EncryptionAdmin["Service"] =>
  withSpans("EncryptionAdmin", service, {
    enableStorageEnvelope: none,
    rewrite: none,
    rotateDek: ({ purpose }) => ({ purpose }),
    activeDek: (purpose) => ({ purpose })
  })

export const cutover = (service: Cutover["Service"]): Cutover["Service"] =>
  withSpans("Cutover", service, { enableRaftEnvelope: none, dryRun: none })

/** Wraps the existing `EncryptionAdmin` and `Cutover` services with spans. */
export const administration = Layer.mergeAll(
  Layer.effect(EncryptionAdmin, Effect.map(EncryptionAdmin, encryptionAdmin)),
  Layer.effect(Cutover, Effect.map(Cutover, cutover))
)

/** Wraps the key-value store with spans. Strings are converted to bytes before they are measured. */
export const store = Layer.merge(
  Layer.effect(
    KvStore,
    Effect.map(KvStore, (service) => GivenBytes.kvStore(kvStore(service)))
  ),
  Layer.effect(Watch, Effect.map(Watch, GivenBytes.watch))
)

/** Effect's default tracer only keeps spans in memory, so it does not count as tracing. */
const isTraced = (fiber: Fiber.Fiber<unknown, unknown>): boolean =>
  fiber.getRef(Tracer.Tracer) !== Tracer.nativeTracer && fiber.getRef(References.TracerEnabled)

const traced = (
  call: AnyCall,
  name: string,
  describe: Describe,
  args: ReadonlyArray<unknown>
): AnyCall =>
  Effect.withFiber((fiber) => (isTraced(fiber) ? recorded(call, name, describe(...args)) : call))

/** Runs the call in a span. The result bypasses the span, so that the tracer never sees the data. */
const recorded = (call: AnyCall, name: string, attributes: Attributes): AnyCall =>
  Effect.suspend(() => {
    let answer: unknown
    const keep = (result: unknown) =>
      Effect.sync(() => {
        answer = result
      })
    return call.pipe(
      Effect.flatMap(keep),
      Effect.withSpan(name, { attributes }, { captureStackTrace: false }),
      Effect.map(() => answer)
    )
  })
