/**
 * Exposes plain numbers as metrics of the Effect library. The numbers are read only when the metrics are
 * collected.
 *
 * Updating a metric is therefore as cheap as incrementing a number. Every metric exists from the start, with
 * the value 0. If a program embeds Sealog, these metrics are exported together with the program's own
 * metrics.
 * Proof: `test/layers/base/telemetry/Metrics.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Metric from "effect/Metric"
import type * as Scope from "effect/Scope"
import type { HistogramState } from "../../../domain/base/telemetry/Histogram.ts"
import * as PrintableText from "../../../domain/PrintableText.ts"

export type Labels = Readonly<Record<string, string>>

/** One time series of a metric. */
export interface Series<Value> {
  readonly labels: Labels
  readonly read: () => Value
}

interface Named {
  readonly name: string
  /** The HELP line: what is counted, and its unit if the name has none. */
  readonly help: string
}

/** All series that share one metric name. */
export type Family =
  | (Named & {
      readonly type: "counter" | "gauge"
      readonly series: ReadonlyArray<Series<number>>
    })
  | (Named & {
      readonly type: "histogram"
      readonly series: ReadonlyArray<Series<HistogramState>>
    })

/** The series of a metric. A function stands for a single series without labels. */
type Source<Value> = ReadonlyArray<Series<Value>> | (() => Value)

const familyOf =
  <Type extends Family["type"], Value>(type: Type) =>
  (name: string, help: string, source: Source<Value>) => {
    const series = typeof source === "function" ? [{ labels: {}, read: source }] : source
    return { name, help, type, series }
  }

export const counter = familyOf<"counter", number>("counter")
export const gauge = familyOf<"gauge", number>("gauge")
export const histogram = familyOf<"histogram", HistogramState>("histogram")

/** Returns one series for each field of a record, labelled with the field's name. */
export const seriesOf = (
  label: string,
  record: Readonly<Record<string, number>>,
  labels: Labels = {}
): ReadonlyArray<Series<number>> =>
  Object.keys(record).map((name) => ({
    labels: { ...labels, [label]: name },
    read: () => record[name]!
  }))

/**
 * Returns one series for each of the `states`. The series for the current state has the value 1, and all
 * other series have the value 0.
 */
export const stateSet = <State extends string>(
  label: string,
  states: ReadonlyArray<State>,
  current: () => State | undefined
): ReadonlyArray<Series<number>> =>
  states.map((state) => ({
    labels: { [label]: state },
    read: () => (current() === state ? 1 : 0)
  }))

const ignore = () => {}

/**
 * Adds the families to the registry of the current context, and removes them when the scope closes. `labels`
 * is added to the labels of each series.
 */
export const register = (
  families: ReadonlyArray<Family>,
  labels: Labels
): Effect.Effect<void, never, Scope.Scope> =>
  Effect.contextWith((context: MetricContext) => {
    // A label may hold a name that another node chose, so make the labels printable.
    const printable = PrintableText.within(labels) as Labels
    return removeOnClose(families.flatMap((family) => registrations(family, printable)(context)))
  }).pipe(Effect.uninterruptible)

type Registered = WeakRef<Metric.Registration>

/**
 * Unregisters the series when the scope closes. Do not inline this function into `register`: the finalizer
 * would capture `families`, and keep them in memory.
 */
const removeOnClose = (all: ReadonlyArray<Registered>) =>
  Effect.addFinalizer(() =>
    Effect.sync(() => {
      for (const registered of all) registered.deref()?.remove()
    })
  )

/**
 * This map keeps the registration of a series in memory, but only while the metric registry holds the `get`
 * hook of that series. When the registry replaces a series, it drops the hook, so the old series can be
 * garbage-collected.
 *
 * Series are replaced when a process opens several shared logs (Raft logs in a database). All such logs use
 * the same labels, so the series of a newly opened log replace those of an earlier log.
 */
const byHook = new WeakMap<object, Metric.Registration>()

const registerWeakly = <Input, State>(
  metric: Metric.Metric<Input, State>,
  context: MetricContext,
  read: () => State
): Registered => {
  const hooks = { get: () => read(), update: ignore, modify: ignore }
  const registration = Metric.registerUnsafe(metric, context, hooks)
  byHook.set(hooks.get, registration)
  return new WeakRef(registration)
}

type MetricContext = Parameters<typeof Metric.snapshotUnsafe>[0]

const registrations =
  ({ help: description, name, series, type }: Family, labels: Labels) =>
  (context: MetricContext): ReadonlyArray<Registered> => {
    switch (type) {
      case "counter":
        return series.map(({ labels: own, read }) => {
          const metric = Metric.counter(name, { description, attributes: { ...labels, ...own } })
          const get = () => ({ count: read(), incremental: true })
          return registerWeakly(metric, context, get)
        })
      case "gauge":
        return series.map(({ labels: own, read }) => {
          const metric = Metric.gauge(name, { description, attributes: { ...labels, ...own } })
          return registerWeakly(metric, context, () => ({ value: read() }))
        })
      case "histogram":
        return series.map(({ labels: own, read }) => {
          const boundaries = read().buckets.map(([bound]) => bound)
          const attributes = { ...labels, ...own }
          const metric = Metric.histogram(name, { description, attributes, boundaries })
          return registerWeakly(metric, context, read)
        })
    }
  }
