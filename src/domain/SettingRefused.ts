/** A setting of a node that cannot be used. Proof: `test/layers/node/NodeConfigLive.test.ts`. */
import * as Schema from "effect/Schema"

const whatIsWrong = {
  infinite: "is infinite, and every wait has an end; give a time, such as 10 seconds",
  notPositive: "is zero or less; give a time, such as 10 seconds",
  noDuration: "is not a duration; write a number and its unit, such as 10 seconds",
  givenTwice: "is given as a duration and in milliseconds, and the two differ; leave one out",
  unknown: "does not exist; check its spelling against `defaultSettings`",
  invalid: "is invalid"
} as const
const reasons = Object.keys(whatIsWrong) as ReadonlyArray<keyof typeof whatIsWrong>

/** The node was not started: this setting or option cannot be used. */
export class SettingRefused extends Schema.TaggedError<SettingRefused>()("SettingRefused", {
  setting: Schema.String,
  reason: Schema.Literals(reasons),
  /** The values that are allowed. */
  expected: Schema.optionalKey(Schema.String)
}) {
  override get message(): string {
    const advice = this.expected === undefined ? "" : `; it must be ${this.expected}`
    return `the setting ${this.setting} ${whatIsWrong[this.reason]}${advice}`
  }
}
