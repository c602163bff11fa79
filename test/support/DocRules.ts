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

/** A message, a comment or a file of `deploy/` may name a page by its path from the root, and a heading. */
export const namedPagesExist = (read: (path: string) => string | undefined): Rule => ({
  name: "mentioned docs pages exist",
  appliesTo: /^/,
  report: (_path, text) =>
    [...text.matchAll(/(?<![\w/])(docs\/[\w/-]+\.md)(?:#([\w-]+))?/g)]
      .filter(([, page, anchor]) => {
        const pageText = read(page!)
        return pageText === undefined || (anchor !== undefined && !anchorsOf(pageText).has(anchor))
      })
      .map(([name]) => `names ${name}, which is not there`)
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

/** A page without the targets of its links, or the comments of any other file. */
const proseOf = (path: string, text: string): string =>
  path.endsWith(".md")
    ? text.replace(/\]\([^)]*\)/g, "]")
    : (text.match(/^\s*(\/\/|\/?\*|#).*| \/\/ .*/gm) ?? []).join("\n")

/** Names that look like paths of the repository, but are not. */
const foreignNames: ReadonlyArray<RegExp> = [
  // Modules of packages, and the results of builds.
  /^(effect|sealog|node_modules|dist|OTHER)\/|api-reference\/html\/|^rpc\/Rpc$/,
  // Files of a data directory, and keys of a store.
  /^state\/(\d|damaged)|^log\/(node-|successor\.)|^(cluster|machine|nightly)\/([a-z/]*[A-Z]{2}|n?\d)/,
  // Patterns, files of a user's program, a unit, and protocols.
  /\/NAME\b|\.d\.ts$|^\.(test\.ts|md)$|^(server|docs-embed-values-2)\.ts$|^\w+\/s$|^http\/(json|protobuf)$/
]

/**
 * Pages and comments may shorten a path: they may omit its first folders and its extension, and `*` stands
 * for a part of a name. A word counts as a path if it has the extension of a source or a page, begins with
 * the name of a folder, or ends in a module's name. `paths` lists all files.
 */
export const namedPathsExist = (paths: ReadonlyArray<string>): Rule => {
  const folders = new Set(paths.flatMap((path) => path.split("/").slice(0, -1)))
  const forms = new Set<string>()
  for (const path of paths) {
    for (const form of [path, path.replace(/\.\w+$/, ""), path.replace(/\.test\.ts$/, "")]) {
      const parts = form.split("/")
      for (let from = 0; from < parts.length; from++) {
        for (let until = from + 1; until <= parts.length; until++)
          forms.add(parts.slice(from, until).join("/"))
      }
    }
  }
  const isPath = (word: string): boolean =>
    /\.(ts|md|qnt)$|\/.*\.(m?js|go)$|^[a-z][a-z/-]*\/[A-Z][a-z]\w*$/.test(word) ||
    (word.includes("/") && folders.has(word.split("/")[0]!))
  const exists = (word: string, from: string): boolean => {
    const name = word.replace(/\/$/, "")
    if (/^\.\.?\//.test(name)) return paths.includes(posix.join(posix.dirname(from), name))
    if (!name.includes("*")) return forms.has(name)
    const pattern = new RegExp(`^${name.replaceAll(".", "\\.").replaceAll("*", "[^/]*")}$`)
    return [...forms].some((form) => pattern.test(form))
  }
  return {
    name: "paths in pages and comments exist",
    appliesTo: /^/,
    report: (path, text) =>
      (proseOf(path, text).match(/(?<![\w./@:$~<>{}-]|[^*]\*)[\w.][\w./*-]*/g) ?? [])
        // A full stop or the end of bold text may follow.
        .map((word) => word.replace(/(\.|\*\*)+$/, ""))
        .filter((word) => isPath(word) && !foreignNames.some((name) => name.test(word)))
        .filter((word) => !exists(word, path))
        .map((word) => `names ${word}, which is not there`)
  }
}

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
