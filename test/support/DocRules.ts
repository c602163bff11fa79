/** House rules for `test/docs.test.ts`: everything that the documentation refers to must exist. */
import { posix } from "node:path"
import * as Programs from "../../scripts/dispatch/Programs.ts"
import type { Rule } from "./ImportRules.ts"

/** Removes code blocks, in which hashes and brackets are not Markdown. */
const withoutBlocks = (markdown: string): string => markdown.replace(/^ *```[\s\S]*?^ *```/gm, "")

/** Returns the anchors that GitHub generates for the headings. A repeated heading gets the suffix `-1`. */
export function anchorsOf(markdown: string): ReadonlySet<string> {
  const anchors = new Set<string>()
  for (const [, heading] of withoutBlocks(markdown).matchAll(/^#{1,6} +(.+?) *$/gm)) {
    const slug = heading!
      .replace(/!?\[([^\]]*)\]\([^)]*\)/g, "$1")
      .replace(/\*+/g, "")
      .toLowerCase()
      .replace(/[^\p{L}\p{M}\p{N}\p{Pc} -]/gu, "")
      .replaceAll(" ", "-")
    let anchor = slug
    for (let nth = 1; anchors.has(anchor); nth++) anchor = `${slug}-${nth}`
    anchors.add(anchor)
  }
  return anchors
}

/** Returns the targets of links and images, except those outside the repository. */
const linksOf = (markdown: string): ReadonlyArray<string> =>
  [
    ...withoutBlocks(markdown)
      .replace(/`[^`]*`/g, "code")
      .matchAll(/\]\(<?([^\s)>]+)[^)]*\)|^\[[^\]]+\]: +(\S+)/gm)
  ]
    .map(([, inline, defined]) => (inline ?? defined)!)
    .filter((target) => !/^[a-z][a-z+.-]*:/i.test(target))

/** `read` returns the text of a file, "" for a folder, and `undefined` for a missing path. */
export const linksLead = (read: (path: string) => string | undefined): Rule => ({
  name: "link targets exist",
  appliesTo: /\.md$/,
  report: (path, text) =>
    linksOf(text).flatMap((link) => {
      const [file, anchor] = link.split("#") as [string, string?]
      const target = file === "" ? path : posix.join(posix.dirname(path), file)
      const targetText = file === "" ? text : read(target)
      if (targetText === undefined) return [`links to ${target}, which is not there`]
      if (anchor === undefined || !target.endsWith(".md") || anchorsOf(targetText).has(anchor))
        return []
      return [`links to #${anchor}, which is not a heading of ${target}`]
    })
})

/** Matches "SPEC" followed by one or more sections, which may be on the next line of a comment. */
const citations = /\bSPEC(?:\s+(?:\*|\/\/)?\s*)((?:§\d+(?:\.\d+)*(?:,\s+|\s+and\s+|–|-)?)+)/g

/** `specification` is the text of `docs/spec`. */
export const sectionsExist = (specification: string): Rule => {
  const sections = new Set(
    [...specification.matchAll(/^#+ +§(\d+)\b/gm)].map(([, section]) => section)
  )
  return {
    name: "cited SPEC sections exist",
    appliesTo: /^(src|test|docs|scripts|bench|examples|spec)\//,
    report: (_path, text) =>
      [...text.matchAll(citations)]
        .flatMap(([, cited]) => [...cited!.matchAll(/§(\d+)/g)].map(([, section]) => section!))
        .filter((section) => !sections.has(section))
        .map((section) => `cites SPEC §${section}, which is not a section`)
  }
}

/** The glossary is one table. Its terms are unique, sorted alphabetically, and each has a link. */
export const glossary: Rule = {
  name: "glossary terms are sorted and linked",
  appliesTo: /^docs\/internals\/glossary\.md$/,
  report: (_path, text) => {
    const rows = [...text.matchAll(/^\| (.+?) \|(.*)$/gm)].slice(1)
    const terms = rows.map(([, term]) => term!.toLowerCase())
    return [
      ...rows
        .filter(([, , rest]) => !rest!.includes("]("))
        .map(([, term]) => `${term} has no link`),
      ...terms
        .filter((term, at) => at > 0 && term <= terms[at - 1]!)
        .map((term) => `${term} is out of alphabetical order`)
    ]
  }
}

/** A message, a comment or a file of `deploy/` may name a page by its path from the root. */
export const namedPagesExist = (read: (path: string) => string | undefined): Rule => ({
  name: "mentioned docs pages exist",
  appliesTo: /^/,
  report: (_path, text) =>
    (text.match(/(?<![\w/])docs\/[\w/-]+\.md/g) ?? [])
      .filter((page) => read(page) === undefined)
      .map((page) => `names ${page}, which is not there`)
})

/** `scripts` are those of `package.json`. A placeholder is in capitals, and is not checked. */
export const scriptsExist = (scripts: Readonly<Record<string, string>>): Rule => ({
  name: "mentioned npm scripts exist",
  appliesTo: /^/,
  report: (_path, text) =>
    // A command may continue on the next line of a paragraph or a comment.
    [...text.replace(/ *\n *(\* |\/\/ )?/g, " ").matchAll(npmRun)].flatMap(
      ([command, script, name]) => {
        const group = Programs.groups.get(script!)
        const isNameKnown = !group || name === undefined || Programs.hasProgram(group, name)
        return Object.hasOwn(scripts, script!) && isNameKnown ? [] : [`\`${command}\` runs nothing`]
      }
    )
})

const npmRun = /\bnpm run (?:-s )?([a-z][\w:-]*)(?: -- ([a-z][\w-]*))?/g

const pageWordsMax = 3_000

export const pageLength: Rule = {
  name: "a page has at most 3,000 words",
  appliesTo: /^docs\/(?!spec\/).*\.md$/,
  report: (_path, text) => {
    const count = text.match(/\S*\w\S*/g)?.length ?? 0
    return count > pageWordsMax
      ? [`has ${count} words; split it, or cut it to ${pageWordsMax}`]
      : []
  }
}

/** Code, quoted output and the targets of links may keep the words of the specification. */
export const wordsForUsers: Rule = {
  name: "user pages avoid internal terms",
  appliesTo: /^(README|SECURITY|docs\/(README|concepts|(operate|embed|reference)\/.*))\.md$/,
  report: (_path, text) =>
    (
      withoutBlocks(text)
        .replace(/`[^`]*`|\]\([^)]*\)/g, "")
        .match(/\b(seal(s|ed|ing)?|DEKs?)\b/gi) ?? []
    ).map((word) => `says "${word}"; write "encrypt" or "data key"`)
}
