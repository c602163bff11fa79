/**
 * Builds a node from the production assembly with some services wrapped, to observe them or to plant a bug.
 *
 * A memo map sees each layer as it is built, so it can replace the layer's service for all dependent
 * layers. No service is wrapped twice. `unused` reports swaps whose service is no longer part of the node.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type * as Scope from "effect/Scope"

/** A replacement for one service. */
export interface Swap {
  readonly key: string
  readonly apply: (context: Context.Context<never>) => Context.Context<never>
}

/** `service` may return a new object, or modify and return its argument. */
export const swap = <Self, Service>(
  tag: Context.Key<Self, Service>,
  service: (built: Service) => Service
): Swap => ({
  key: tag.key,
  apply: (context) => {
    const built = context as Context.Context<Self>
    return Context.add(built, tag, service(Context.get(built, tag))) as Context.Context<never>
  }
})

/** Passes the built service to `see` and leaves it unchanged. */
export const seen = <Self, Service>(
  tag: Context.Key<Self, Service>,
  see: (built: Service) => void
): Swap =>
  swap(tag, (built) => {
    see(built)
    return built
  })

const typeId = "~effect/Layer/MemoMap"

export class SwappedLayers implements Layer.MemoMap {
  readonly [typeId] = typeId
  private readonly built = Layer.makeMemoMapUnsafe()
  private readonly swaps: ReadonlyArray<Swap>
  private readonly used = new Set<string>()

  constructor(swaps: ReadonlyArray<Swap>) {
    this.swaps = swaps
  }

  /** The keys of the swaps whose service no layer has provided. */
  get unused(): ReadonlyArray<string> {
    return this.swaps.map(({ key }) => key).filter((key) => !this.used.has(key))
  }

  get<RIn, E, ROut>(layer: Layer.Layer<ROut, E, RIn>, scope: Scope.Scope) {
    return this.built.get(layer, scope)
  }

  getOrElseMemoize<RIn, E, ROut>(
    layer: Layer.Layer<ROut, E, RIn>,
    scope: Scope.Scope,
    build: (
      memoMap: Layer.MemoMap,
      scope: Scope.Scope
    ) => Effect.Effect<Context.Context<ROut>, E, RIn>
  ): Effect.Effect<Context.Context<ROut>, E, RIn> {
    return this.built.getOrElseMemoize(layer, scope, (_, layerScope) =>
      Effect.map(build(this, layerScope), (context) => this.swapped(context))
    )
  }

  /** Applies each swap to the first layer that provides its service, not to the enclosing layers. */
  private swapped<A>(context: Context.Context<A>): Context.Context<A> {
    const due = this.swaps.filter(({ key }) => !this.used.has(key) && context.mapUnsafe.has(key))
    for (const { key } of due) this.used.add(key)
    return due.reduce(
      (swapped, { apply }) => apply(swapped as Context.Context<never>) as Context.Context<A>,
      context
    )
  }
}
