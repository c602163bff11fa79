/** The table of members in `sealog status`. */
import { expect, it } from "vitest"
import * as MemberSurvey from "../../../src/layers/command/MemberSurvey.ts"

const progress = { role: "Follower", term: 1, lastIndex: 1, commitIndex: 1, appliedIndex: 1 }

it("`sealog status` shows a member's software version only if that member has answered", () => {
  const survey = [{ ...progress, softwareVersion: "7.8.9" }, undefined].map(
    (status, at) =>
      ({
        member: { id: at + 1, nodeName: `n${at + 1}`, role: "voter" },
        status
      }) as MemberSurvey.Surveyed
  )
  const lines = MemberSurvey.textOf(survey).split("\n")
  expect(lines.map((line) => line.split(" ").at(-1))).toEqual(["version", "7.8.9", "-"])
  const [current, silent] = MemberSurvey.jsonOf(survey)
  expect(current).toHaveProperty("softwareVersion", "7.8.9")
  expect(silent).not.toHaveProperty("softwareVersion")
})
