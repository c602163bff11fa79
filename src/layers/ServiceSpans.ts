/**
 * Spans on the calls of public services, for those who trace their program: `KvStore.put`,
 * `Cutover.dryRun`.
 *
 * A span is of one call; nothing inside a node has any, so there is none for each entry. While nobody
 * traces a call costs what it did before. What must never happen: a key, a value, a request or an answer in
 * a span, which goes to whoever collects them; there are sizes and counts. Proof:
 * `test/layers/ServiceSpans.test.ts`.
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

/** What a span says of its call: sizes, counts and fixed words. */
export type Attributes = Readonly<Record<string, number | string>>

/** The methods of a service that get a span, and what it says of what they are given. */
export type SpansOf<Service> = {
  readonly [Method in keyof Service]?: Service[Method] extends Effect.Effect<unknown, unknown>
    ? () => Attributes
    : Service[Method] extends (...given: infer Given) => Effect.Effect<unknown, unknown>
      ? (...given: Given) => Attributes
      : never
}

type AnyCall = Effect.Effect<unknown, unknown>
type Describe = (...given: ReadonlyArray<unknown>) => Attributes

/** The service with spans on these methods, named `name.method`; the others are as they were. */
export function withSpans<Service extends object>(
  name: string,
  service: Service,
  spans: SpansOf<Service>
): Service {
  const wrapped = Object.entries<Describe>(spans as Record<string, Describe>).map(
    ([method, describe]) => {
      const own = service[method as keyof Service] as
        | AnyCall
        | ((...given: Array<unknown>) => AnyCall)
      const spanName = `${name}.${method}`
      return [
        method,
        Effect.isEffect(own)
          ? traced(own, spanName, describe, [])
          : (...given: Array<unknown>) => traced(own(...given), spanName, describe, given)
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

/** Stands in front of the administration of encryption, which it requires. */
export const administration = Layer.mergeAll(
  Layer.effect(EncryptionAdmin, Effect.map(EncryptionAdmin, encryptionAdmin)),
  Layer.effect(Cutover, Effect.map(Cutover, cutover))
)

/** The same, of the key-value store. Text is taken for bytes before it is measured. */
export const store = Layer.merge(
  Layer.effect(
    KvStore,
    Effect.map(KvStore, (service) => GivenBytes.kvStore(kvStore(service)))
  ),
  Layer.effect(Watch, Effect.map(Watch, GivenBytes.watch))
)

/** The tracer of Effect's own keeps spans in memory and shows them to nobody. */
const isTraced = (fiber: Fiber.Fiber<unknown, unknown>): boolean =>
  fiber.getRef(Tracer.Tracer) !== Tracer.nativeTracer && fiber.getRef(References.TracerEnabled)

const traced = (
  call: AnyCall,
  name: string,
  describe: Describe,
  given: ReadonlyArray<unknown>
): AnyCall =>
  Effect.withFiber((fiber) => (isTraced(fiber) ? recorded(call, name, describe(...given)) : call))

/** A tracer is given how a span has ended, an answer included: so the answer goes past it. */
const recorded = (call: AnyCall, name: string, attributes: Attributes): AnyCall =>
  Effect.suspend(() => {
    let answer: unknown
    const keep = (answered: unknown) =>
      Effect.sync(() => {
        answer = answered
      })
    return call.pipe(
      Effect.flatMap(keep),
      Effect.withSpan(name, { attributes }, { captureStackTrace: false }),
      Effect.map(() => answer)
    )
  })
