/**
 * Adds tracing spans such as `KvStore.put` and `Cutover.dryRun` to the public services, for programs with a
 * tracer.
 *
 * A span covers one call, not one log entry. Without a tracer, a call costs almost nothing extra. A client's
 * spans have the kind `client`, and a node's spans have the kind `internal`.
 *
 * Spans are sent to an external collector, which must not see user data. So a span holds only sizes, counts
 * and fixed words. It never holds a key, a value, a request or an answer. An error's message can name a key,
 * so a span holds only the error's tag.
 * Proof: `test/layers/base/calls/ServiceSpans.test.ts`, `test/layers/client/SealogClient.test.ts`.
 */

import * as Cause from "effect/Cause"
import type * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import type * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import * as Predicate from "effect/Predicate"
import * as References from "effect/References"
import * as Tracer from "effect/Tracer"
import { ClusterOperations } from "../../../services/client/ClusterOperations.ts"
import { Cutover } from "../../../services/encryption/Cutover.ts"
import { EncryptionAdmin } from "../../../services/encryption/EncryptionAdmin.ts"
import { ClusterAdmin } from "../../../services/membership/ClusterAdmin.ts"
import type { ExpiringTxnOptions } from "../../../services/store/KvStore.ts"
import { KvStore } from "../../../services/store/KvStore.ts"
import { Leases } from "../../../services/store/Leases.ts"
import type { Replica } from "../../../services/store/Replica.ts"
import { Watch } from "../../../services/store/Watch.ts"
import * as AdminArguments from "./AdminArguments.ts"
import * as ByteArguments from "./ByteArguments.ts"
import * as TraceParent from "./TraceParent.ts"

/** The attributes of a span: sizes, counts and fixed words. */
export type Attributes = Readonly<Record<string, number | string>>

/**
 * Lists the methods to trace. For each method, a function computes the span's attributes from the arguments.
 */
export type SpansOf<Service> = {
  readonly [Method in keyof Service]?: Service[Method] extends Effect.Effect<unknown, unknown>
    ? () => Attributes
    : Required<Service>[Method] extends (...args: infer Args) => Effect.Effect<unknown, unknown>
      ? (...args: Args) => Attributes
      : never
}

type AnyCall = Effect.Effect<unknown, unknown>
type Describe = (...args: ReadonlyArray<unknown>) => Attributes

interface MethodSpan {
  readonly name: string
  readonly kind: Tracer.SpanKind
  readonly describe: Describe
}

/** Wraps each method listed in `spans` in a span named `name.method`. Other methods are unchanged. */
export function withSpans<Service extends object>(
  name: string,
  service: Service,
  spans: SpansOf<Service>,
  kind: Tracer.SpanKind = "internal"
): Service {
  const wrapped = Object.entries<Describe>(spans as Record<string, Describe>)
    .filter(([method]) => service[method as keyof Service] !== undefined)
    .map(([method, describe]) => {
      const original = service[method as keyof Service] as
        | AnyCall
        | ((...args: Array<unknown>) => AnyCall)
      const span = { name: `${name}.${method}`, kind, describe }
      return [
        method,
        Effect.isEffect(original)
          ? traced(original, span, [])
          : (...args: Array<unknown>) => traced(original(...args), span, args)
      ]
    })
  return { ...service, ...Object.fromEntries(wrapped) }
}

const none = (): Attributes => ({})

const countsOf = ({ compares, onFailure, onSuccess }: ExpiringTxnOptions): Attributes => ({
  compares: compares.length,
  onSuccess: onSuccess.length,
  onFailure: onFailure.length
})

const kvStoreSpans: SpansOf<KvStore["Service"]> = {
  put: (key, value) => ({ keyBytes: key.length, valueBytes: value.length }),
  delete: (key) => ({ keyBytes: key.length }),
  get: (key) => ({ keyBytes: key.length }),
  range: ({ limit }) => ({ limit }),
  txn: countsOf,
  txnExpiring: countsOf,
  openSession: none,
  closeSession: none
}

export const replica = (service: Replica["Service"]): Replica["Service"] =>
  withSpans("Replica", service, {
    propose: (request) => ({ requestBytes: request.length }),
    proposeOnce: (request) => ({ requestBytes: request.length }),
    read: (query) => ({ queryBytes: query.length }),
    openSession: none,
    closeSession: none,
    caughtUp: none
  })

const encryptionAdminSpans: SpansOf<EncryptionAdmin["Service"]> = {
  enableStorageEnvelope: none,
  rotateDek: ({ purpose }) => ({ purpose }),
  activeDek: (purpose) => ({ purpose })
}

const cutoverSpans: SpansOf<Cutover["Service"]> = { enableRaftEnvelope: none, dryRun: none }

/** Returns a layer that takes the service `key` from its context, and provides `wrap(service)` instead. */
const wrapping = <Id, Service>(
  key: Context.Key<Id, Service>,
  wrap: (service: Service) => Service
): Layer.Layer<Id, never, Id> => Layer.effect(key, Effect.map(key, wrap))

/** Adds tracing spans to a node's `EncryptionAdmin` and `Cutover` services, and checks arguments. */
export const administration = Layer.mergeAll(
  wrapping(EncryptionAdmin, (service) =>
    AdminArguments.encryptionAdmin(withSpans("EncryptionAdmin", service, encryptionAdminSpans))
  ),
  wrapping(ClusterAdmin, AdminArguments.clusterAdmin),
  wrapping(Cutover, (service) => withSpans("Cutover", service, cutoverSpans))
)

/**
 * Adds tracing spans to a node's `KvStore`. Also converts string arguments of `KvStore` and `Watch` to bytes.
 * The conversion comes first, so that spans report sizes in bytes.
 */
export const store = Layer.merge(
  wrapping(KvStore, (service) =>
    ByteArguments.kvStore(withSpans("KvStore", service, kvStoreSpans))
  ),
  wrapping(Watch, ByteArguments.watch)
)

const withClientSpans = <Service extends object>(
  name: string,
  service: Service,
  spans: SpansOf<Service>
): Service => withSpans(name, service, spans, "client")

/**
 * Adds tracing spans to a client's services. Every call that sends a request gets a span, except for streams.
 */
export const client = Layer.mergeAll(
  wrapping(KvStore, (service) =>
    ByteArguments.kvStore(withClientSpans("KvStore", service, kvStoreSpans))
  ),
  wrapping(Watch, (service) =>
    ByteArguments.watch(withClientSpans("Watch", service, { keep: none }))
  ),
  wrapping(Leases, (service) =>
    withClientSpans("Leases", service, { grant: none, keepAlive: none, revoke: none, list: none })
  ),
  wrapping(EncryptionAdmin, (service) =>
    withClientSpans("EncryptionAdmin", AdminArguments.encryptionAdmin(service), {
      ...encryptionAdminSpans,
      addSlot: none,
      removeSlots: none,
      readStatus: none
    })
  ),
  wrapping(Cutover, (service) =>
    withClientSpans("Cutover", service, { ...cutoverSpans, readState: none, readTimings: none })
  ),
  wrapping(ClusterAdmin, (service) =>
    withClientSpans("ClusterAdmin", AdminArguments.clusterAdmin(service), {
      readMembers: none,
      add: none,
      promote: none,
      remove: none,
      raiseLevel: none,
      transferLeadership: none
    })
  ),
  wrapping(ClusterOperations, (service) => {
    const { snapshotSave: _, ...methods } = service
    const spans = Object.fromEntries(Object.keys(methods).map((method) => [method, none]))
    return withClientSpans("ClusterOperations", service, spans)
  })
)

/** Whether the fiber is being traced. Effect's default tracer does not count, because it exports no spans. */
const isTraced = (fiber: Fiber.Fiber<unknown, unknown>): boolean =>
  fiber.getRef(Tracer.Tracer) !== Tracer.nativeTracer && fiber.getRef(References.TracerEnabled)

const traced = (call: AnyCall, span: MethodSpan, args: ReadonlyArray<unknown>): AnyCall =>
  Effect.withFiber((fiber) =>
    isTraced(fiber) ? recorded(call, span, span.describe(...args)) : call
  )

/** Runs the call in a span. The call's result contains user data, which the tracer must not see. */
const recorded = (call: AnyCall, { kind, name }: MethodSpan, attributes: Attributes): AnyCall =>
  Effect.useSpan(name, { attributes, kind }, (span) =>
    Effect.withParentSpan(call, concealEnd(span), { captureStackTrace: false })
  )

/** Returns what a tracer may see of an exit: no answer, and only the tag of an error. */
function outcomeOf(exit: Exit.Exit<unknown, unknown>): Exit.Exit<unknown, unknown> {
  if (Exit.isSuccess(exit)) return Exit.void
  if (Cause.hasInterruptsOnly(exit.cause)) return exit
  const error = Cause.squash(exit.cause)
  return Exit.fail(Predicate.hasProperty(error, "_tag") ? String(error._tag) : "Defect")
}

/** Makes the span end with {@link outcomeOf}. Modifies the span: a tracer may rely on its identity. */
function concealEnd(span: Tracer.Span): Tracer.Span {
  const end = span.end.bind(span)
  span.end = (time, exit) => end(time, outcomeOf(exit))
  return span
}

/** Wraps the current tracer for the RPC server, which would end its spans with whole answers and errors. */
export const serverTracer: Layer.Layer<never> = Layer.effect(
  Tracer.Tracer,
  Effect.map(Tracer.Tracer, (tracer) =>
    tracer === Tracer.nativeTracer
      ? tracer
      : Tracer.make({
          span: (options) => {
            const parent = Option.filter(options.parent, TraceParent.isWellFormed)
            return concealEnd(tracer.span({ ...options, parent }))
          },
          context: tracer.context
        })
  )
)
