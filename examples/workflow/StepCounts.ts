/** Counts how often each step ran, from the lines that the runners print. */

/** The two waiting steps do no work. A runner that resumes the workflow passes through them again. */
const activities = ["payment", "packing", "dispatch"]

/** Returns a line for each step that does work, and a line with the totals. */
export function report(lines: ReadonlyArray<string>): ReadonlyArray<string> {
  const countOf = (ending: string) => lines.filter((line) => line.endsWith(ending)).length
  const counts = activities.map((step) => ({
    step,
    starts: countOf(` begins ${step}`),
    ends: countOf(` has done ${step}`)
  }))
  const restartedCount = counts.filter(({ starts }) => starts > 1).length
  const redoneCount = counts.filter(({ ends }) => ends > 1).length
  return [
    ...counts.map(
      ({ ends, starts, step }) => `${step}: began ${times(starts)}, finished ${times(ends)}`
    ),
    `repeated steps: ${restartedCount} began more than once, ${redoneCount} finished more than once`
  ]
}

const times = (count: number): string => (count === 1 ? "once" : `${count} times`)
