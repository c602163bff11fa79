/**
 * The base classes of the errors that a program can receive. They are Effect's tagged errors, except that
 * `console.error` prints the message and the stack too, and not only the fields.
 *
 * Proof: `test/package/PublicErrors.test.ts`.
 */
import * as Data from "effect/Data"
import * as Schema from "effect/Schema"

/** Like `Schema.TaggedError`. */
export const WithSchema = ((identifier?: string) =>
  (...definition: [tag: string, fields: Schema.Struct.Fields]): unknown => {
    const Base = Schema.TaggedError<Error>(identifier)(...definition)
    showMessage(Reflect.get(Base, "prototype"))
    return Base
  }) as typeof Schema.TaggedError

/** Like `Data.TaggedError`. */
export const Tagged: typeof Data.TaggedError = (tag) => {
  const Base = Data.TaggedError(tag)
  showMessage(Base.prototype)
  return Base
}

/** Makes a tagged error, or every error with this prototype, print as Node's own errors do. */
export function showMessage(target: object): void {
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
