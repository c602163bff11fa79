/** Whatever an embedder can be told, by any of the services and layers, it can import and name. */
import { format } from "node:util"
import type * as Effect from "effect/Effect"
import type * as Stream from "effect/Stream"
import { describe, expect, it } from "vitest"
import * as Client from "../../src/client.ts"
import * as Extend from "../../src/extend.ts"
import * as Public from "../../src/index.ts"
import * as Shared from "../../src/shared.ts"

/** What the methods and effects of a service fail with. */
type FailureOf<Shape> = {
  [Member in keyof Shape]-?: Shape[Member] extends Effect.Effect<unknown, infer Failure>
    ? Failure
    : Shape[Member] extends (...given: never) => Effect.Effect<unknown, infer Failure>
      ? Failure
      : never
}[keyof Shape]

type Failure =
  | Public.Sealog.StartFailure
  | FailureOf<Public.ClusterAdmin["Service"]>
  | Public.Member.StartFailure
  | Public.RestoreFailure
  | Public.RestoreKeysFailure
  | Public.VerifySnapshotFailure
  | Stream.Error<ReturnType<(typeof Public.NodeProcedures)[keyof typeof Public.NodeProcedures]>>
  | FailureOf<Public.Cutover["Service"]>
  | FailureOf<Public.EncryptionAdmin["Service"]>
  | FailureOf<Public.KekProvider["Service"]>
  | FailureOf<Public.KvStore["Service"]>
  | FailureOf<Public.Replica["Service"]>

/** Tags that the public module has no class for; the compiler names them. */
type Missing = Exclude<Failure["_tag"], keyof typeof Public>

type ProcedureFailure =
  | Client.ChangeKekFailure
  | Client.EncryptFailure
  | Client.GrantAccessFailure
  | Client.ImportFailure
  | Client.ReplaceMemberFailure
  | Client.RevokeAccessFailure
type MissingInClient = Exclude<ProcedureFailure["_tag"], keyof typeof Client>

describe("the package", () => {
  it("exports a class for every error that its API can return, named like the error's `_tag`", () => {
    const missing: [Missing | MissingInClient] extends [never]
      ? "none"
      : Missing | MissingInClient = "none"
    expect(missing).toBe("none")
    const errors = Object.entries(Public).flatMap(([name, exported]) =>
      typeof exported === "function" && exported.prototype instanceof Error
        ? [{ name, error: exported.prototype }]
        : []
    )
    expect(errors.length).toBeGreaterThan(30)
    for (const { error, name } of errors) expect(error.name).toBe(name)
  })
})

const errorPrototypesOf = (module: object): ReadonlyArray<Error> =>
  Object.values(module).flatMap((value) => {
    if (value?.[Symbol.toStringTag] === "Module") return errorPrototypesOf(value)
    return value?.prototype instanceof Error ? [value.prototype] : []
  })

it("`console.error` shows the message of every exported error", () => {
  const prototypes = [Public, Client, Extend, Shared].flatMap(errorPrototypesOf)
  const isSilent = (prototype: Error): boolean =>
    !format(Object.create(prototype, { message: { value: "the message" } })).includes("the message")
  expect(prototypes.length).toBeGreaterThan(100)
  expect(prototypes.filter(isSilent).map(({ name }) => name)).toEqual([])
})

it("logging an exported error shows its tag, message, stack, fields and cause, while its JSON has only the tag and fields", () => {
  const cause = new Client.LockLost({ name: "job" })
  expect(format(new Client.ImportStopped({ count: 7, cause }))).toMatch(
    /^ImportStopped: the import stopped.*PublicErrors\.test.*count: 7.*LockLost: lock job is lost/s
  )
  expect(JSON.parse(JSON.stringify(cause))).toEqual({ _tag: "LockLost", name: "job" })
  expect(String(cause)).toMatch(/^LockLost: lock job/)
})

it("every exported error has its message as a field, which a framework can assign and a worker can copy", () => {
  // Only the base classes of `ReadableError` have this method, and their constructor replaces the getter.
  const inspect = Symbol.for("nodejs.util.inspect.custom")
  const withGetter = [Public, Client, Extend, Shared]
    .flatMap(errorPrototypesOf)
    .filter((one) => Object.getOwnPropertyDescriptor(one, "message")?.get !== undefined)
  const others = withGetter.filter(
    (one) => Reflect.get(one, inspect) !== Reflect.get(Client.LockLost.prototype, inspect)
  )
  expect(withGetter.length).toBeGreaterThan(100)
  expect(others.map(({ name }) => name)).toEqual([])

  const cause = new Client.SpaceLow({ freeBytes: 1, freeBytesMin: 2 })
  const errors: ReadonlyArray<Error> = [cause, new Client.ImportStopped({ count: 7, cause })]
  for (const error of errors) {
    const { message } = error
    expect(structuredClone(error).message).toBe(message)
    error.message = `while loading: ${message}`
    expect(error.message).toBe(`while loading: ${message}`)
    expect(Object.keys(error)).not.toContain("message")
  }
})
