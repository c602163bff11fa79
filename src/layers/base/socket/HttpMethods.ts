/**
 * Responds with HTTP 405 to a request for a known path with an unsupported method.
 *
 * Proof: `test/layers/server/MetricsServer.test.ts`.
 */
import * as HttpRouter from "effect/http/HttpRouter"
import * as HttpServerResponse from "effect/http/HttpServerResponse"
import * as Layer from "effect/Layer"

const methods = ["GET", "POST", "PUT", "PATCH", "DELETE", "OPTIONS", "QUERY"] as const

export interface Route {
  readonly method: string
  readonly path: string
}

/** Adds a 405 route for each method that a path does not support. */
export function others(routes: ReadonlyArray<Route>) {
  const byPath = Map.groupBy(routes, ({ path }) => path)
  const refusals = [...byPath].flatMap(([path, pathRoutes]) => {
    const allowed = pathRoutes.map(({ method }) => method)
    const response = HttpServerResponse.empty({
      status: 405,
      headers: { allow: allowed.join(", ") }
    })
    return methods
      .filter((method) => !allowed.includes(method))
      .map((method) => HttpRouter.add(method, path as "/", response))
  })
  return Layer.mergeAll(Layer.empty, ...refusals)
}
