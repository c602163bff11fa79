/**
 * The base classes of the errors that a program can receive. They are Effect's tagged errors, except that
 * `console.error` prints the message and the stack too, and that `message` is a field like any `Error`'s.
 * An error that has an `explanation` gets its message from that.
 *
 * Proof: `test/package/PublicErrors.test.ts`.
 */
import * as Data from "effect/Data"
import * as Schema from "effect/Schema"
import * as Explanation from "./Explanation.ts"

/** Like `Schema.TaggedError`. */
export const WithSchema = ((identifier?: string) =>
  (...definition: [tag: string, fields: Schema.Struct.Fields]): unknown =>
    readable(Schema.TaggedError<Error>(identifier)(...definition))) as typeof Schema.TaggedError

/** Like `Data.TaggedError`. */
export const Tagged = ((tag: string) => readable(Data.TaggedError(tag))) as typeof Data.TaggedError

function readable(base: unknown): unknown {
  const Base = base as new (...given: Array<unknown>) => Error
  showMessage(Base.prototype)
  return class extends Base {
    constructor(...given: Array<unknown>) {
      super(...given)
      ownMessage(this)
    }
  }
}

/** Makes one of Effect's own errors behave like those of these classes. */
export function adopt(error: Error): void {
  showMessage(error)
  ownMessage(error)
}

/** Frameworks assign to `message`, and `structuredClone` copies only a field. A getter allows neither. */
function ownMessage(error: Error): void {
  Object.defineProperty(error, "message", {
    value: Explanation.isOfferedBy(error) ? Explanation.format(error.explanation) : error.message,
    configurable: true,
    writable: true
  })
}

/** Makes a tagged error, or every error with this prototype, print as Node's own errors do. */
function showMessage(target: object): void {
  const method = { value: asPlainError, configurable: true, writable: true }
  Object.defineProperty(target, Symbol.for("nodejs.util.inspect.custom"), method)
  if (target.toString === Error.prototype.toString)
    Object.defineProperty(target, "toString", { ...method, value: asText })
}

function asText(this: Error & { readonly _tag: string }): string {
  return Error.prototype.toString.call({ name: this._tag, message: this.message })
}

function asPlainError(this: Error & { readonly _tag: string }): Error {
  const { _tag, cause, message, stack } = this
  const error = new Error(message, cause === undefined ? {} : { cause })
  // The first line of `stack` can lack the tag, because a field may be called `name`.
  error.stack = [`${_tag}: ${message}`, ...(stack?.match(/^ {4}at .*/gm) ?? [])].join("\n")
  return Object.assign(error, this)
}
