/** The error for an unusable node setting. Proof: `test/layers/node/NodeConfigLive.test.ts`. */
import * as Schema from "effect/Schema"
import * as ReadableError from "./ReadableError.ts"

const problems = {
  infinite: "is infinite, but every wait needs a limit; use a finite duration, such as 10 seconds",
  notPositive: "is zero or less; use a positive duration, such as 10 seconds",
  noDuration: "is not a duration; write a number and its unit, such as 10 seconds",
  givenTwice:
    "is set both as a duration and in milliseconds, and the two differ; remove one of them",
  unknown: "does not exist; check its spelling against `defaultSettings`",
  needed: "is needed",
  invalid: "is invalid"
} as const
const reasons = Object.keys(problems) as ReadonlyArray<keyof typeof problems>

/** The node did not start, because this setting or option cannot be used. */
export class SettingRefused extends ReadableError.WithSchema<SettingRefused>()("SettingRefused", {
  setting: Schema.String,
  reason: Schema.Literals(reasons),
  /** Describes the allowed values. */
  expected: Schema.optionalKey(Schema.String),
  /** Why the node needs the setting. The message begins with it. */
  detail: Schema.optionalKey(Schema.String)
}) {
  override get message(): string {
    if (this.detail !== undefined) return `${this.detail}. Pass ${this.setting}: ${this.expected}`
    const advice = this.expected === undefined ? "" : `; it must be ${this.expected}`
    return `the setting ${this.setting} ${problems[this.reason]}${advice}`
  }
}
