/** `modify` keeps each field that the schema does not know with its object, and never guesses that object. */
import { isDeepStrictEqual } from "node:util"
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Equal from "effect/Equal"
import * as Fiber from "effect/Fiber"
import * as Hash from "effect/Hash"
import * as Latch from "effect/Latch"
import * as Option from "effect/Option"
import * as Redacted from "effect/Redacted"
import * as Schema from "effect/Schema"
import * as SchemaGetter from "effect/SchemaGetter"
import { FieldOwnerUnclear, Kv, KvValues } from "../../../../src/index.ts"
import * as RecordBytes from "../../../../src/layers/library/values/RecordBytes.ts"
import { start } from "../../../support/Fibers.ts"
import { quietNode } from "../../../support/QuietNode.ts"
import { seedCount } from "../../../support/SeedCount.ts"
import { seededNumbers } from "../../../support/SeededNumbers.ts"

/** Returns the stored text after the change. In these tests, `x` is a field that the schema does not know. */
const textAfter = Effect.fnUntraced(function* <A>(
  value: Schema.Codec<A, unknown>,
  text: string,
  change: (value: A) => NoInfer<A>,
  options?: KvValues.NewObjectsOptions
) {
  const view = yield* KvValues.make({ prefix: "r/", value })
  yield* Kv.put("r/a", text)
  const result = yield* view.modify("a", change, options)
  expect(result).toStrictEqual(yield* view.get("a"))
  return (yield* Kv.getText("r/a"))!
})

const check = <A>(
  title: string,
  value: Schema.Codec<A, unknown>,
  [before, after]: readonly [unknown, unknown],
  change: (value: A) => NoInfer<A>
) =>
  it.effect(title, () =>
    Effect.gen(function* () {
      expect(JSON.parse(yield* textAfter(value, JSON.stringify(before), change))).toEqual(after)
    }).pipe(Effect.provide(quietNode()))
  )

/** The change fails at `path`. With `newObjects` it stores `after`, or fails again if there is none. */
const refuses = <A>(
  title: string,
  value: Schema.Codec<A, unknown>,
  [before, path, after]: readonly [unknown, string, unknown?],
  change: (value: A) => NoInfer<A>
) =>
  it.effect(`it refuses ${title}`, () =>
    Effect.gen(function* () {
      const text = JSON.stringify(before)
      for (const newObjects of after === undefined ? [undefined, true] : [undefined]) {
        const failure = yield* Effect.flip(textAfter(value, text, change, { newObjects }))
        expect(failure).toEqual(new FieldOwnerUnclear({ path }))
        expect(failure.message).toContain(` ${path} `)
        expect(yield* Kv.getText("r/a")).toBe(text)
      }
      if (after !== undefined)
        expect(JSON.parse(yield* textAfter(value, text, change, { newObjects: true }))).toEqual(
          after
        )
    }).pipe(Effect.provide(quietNode()))
  )

const Item = Schema.Struct({ sku: Schema.String, count: Schema.Int })
type Item = typeof Item.Type
const item = (sku: string, count = 1) => ({ sku, count })
const stored = (sku: string, count = 1) => ({ sku, count, x: sku })
const [a, b, c] = [stored("a"), stored("b"), stored("c")]
const more = <A extends Item>(each: A) => ({ ...each, count: each.count + 1 })

describe("in a struct", () => {
  const User = Schema.Struct({ note: Schema.optionalKey(Schema.String), item: Item })
  check(
    "unknown fields survive at every depth, and a known field can be deleted",
    User,
    [
      { note: "n", item: a, x: [1] },
      { item: stored("a", 2), x: [1] }
    ],
    (user) => ({ item: more(user.item) })
  )
  refuses(
    "a new object in the place of one with unknown fields",
    User,
    [{ item: a, x: 1 }, "$.item", { item: item("b"), x: 1 }],
    () => ({ item: item("b") })
  )
  refuses(
    "a new entry of a Schema.Record, and does not name its key",
    Schema.Record(Schema.String, Item),
    [{ a, b }, "$.*", { a: item("c"), b }],
    (items) => ({ ...items, a: item("c") })
  )
  check(
    "an object without unknown fields can be replaced, and one with them removed",
    Schema.Struct({ one: Item, other: Schema.NullOr(Item) }),
    [
      { one: item("a"), other: b },
      { one: item("c"), other: null }
    ],
    () => ({ one: item("c"), other: null })
  )
  check(
    "both a kept object and its copy have the fields",
    Schema.Struct({ current: Item, past: Schema.Array(Item) }),
    [
      { current: a, past: [] },
      { current: stored("a", 2), past: [a] }
    ],
    ({ current }) => ({ current: more(current), past: [current] })
  )
  const Nested = Schema.Struct({ outer: Schema.Struct({ note: Schema.String, item: Item }) })
  check(
    "an unchanged object keeps its fields within a changed clone",
    Nested,
    [{ outer: { note: "1", item: a } }, { outer: { note: "2", item: a } }],
    ({ outer }) => ({ outer: Object.assign(structuredClone(outer), { note: "2" }) })
  )
  refuses(
    "a changed clone within a changed clone",
    Nested,
    [{ outer: { note: "1", item: a } }, "$.outer.item", { outer: { note: "2", item: item("b") } }],
    () => ({ outer: { note: "2", item: item("b") } })
  )
  check(
    "an object takes its fields to another name, and leaves none behind",
    Schema.Struct({ current: Item, previous: Item }),
    [
      { current: a, previous: b },
      { current: item("c"), previous: a }
    ],
    ({ current }) => ({ current: item("c"), previous: current })
  )
  check(
    "an entry of a Schema.Record can be changed, renamed and deleted",
    Schema.Record(Schema.String, Item),
    [
      { a, b, c },
      { a: stored("a", 2), d: b }
    ],
    (items) => ({ a: more(items.a!), d: items.b! })
  )
  check(
    "the fields of a secret and of an option survive",
    Schema.Struct({ secret: Schema.Redacted(Item), maybe: Schema.OptionFromNullOr(Item) }),
    [
      { secret: a, maybe: b },
      { secret: stored("a", 2), maybe: stored("b", 2) }
    ],
    ({ maybe, secret }) => ({
      secret: Redacted.make(more(Redacted.value(secret))),
      maybe: Option.map(maybe, more)
    })
  )

  it.effect("the digits of a number, and names such as __proto__, are kept", () =>
    Effect.gen(function* () {
      const unknown = '"x":[12345678901234567890,1e999],"__proto__":{"y":1},"toString":0'
      const text = yield* textAfter(Item, `{"sku":"a","count":1.0,${unknown}}`, more)
      expect(text).toBe(`{"sku":"a","count":2,${unknown}}`)
    }).pipe(Effect.provide(quietNode()))
  )

  it.effect("upsert keeps unknown fields, and put replaces them", () =>
    Effect.gen(function* () {
      const view = yield* KvValues.make({ prefix: "r/", value: Item })
      yield* Kv.put("r/a", JSON.stringify(a))
      const result = yield* view.upsert("a", (old) => more(old!))
      expect(yield* Kv.getText("r/a")).toBe(JSON.stringify(stored("a", 2)))
      yield* view.put("a", result)
      expect(yield* Kv.getText("r/a")).toBe(JSON.stringify(item("a", 2)))
    }).pipe(Effect.provide(quietNode()))
  )
})

describe("in an array", () => {
  const Items = Schema.Array(Item)
  type Change = (items: ReadonlyArray<Item>) => ReadonlyArray<Item>
  const cases: ReadonlyArray<readonly [string, Change, ReadonlyArray<Item>]> = [
    ["prepending", (items) => [item("d"), ...items], [item("d"), a, b, c]],
    ["removing", (items) => items.slice(1), [b, c]],
    ["reordering", (items) => items.toReversed(), [c, b, a]],
    ["cloning", (items) => structuredClone(items).toReversed(), [c, b, a]],
    ["removing and changing", (items) => items.slice(2).map(more), [stored("c", 2)]],
    [
      "changing every field",
      (items) => items.with(1, { ...items[1]!, ...item("d", 2) }),
      [a, { ...item("d", 2), x: "b" }, c]
    ],
    [
      "changing in place",
      (items) => (items as Array<Item>).reverse().map((each) => Object.assign(each, { count: 2 })),
      [stored("c", 2), stored("b", 2), stored("a", 2)]
    ]
  ]
  for (const [title, change, after] of cases)
    check(`${title} leaves each element its own fields`, Items, [[a, b, c], after], change)

  const replacements: ReadonlyArray<readonly [string, Change, ReadonlyArray<Item>, string]> = [
    ["replacing", (items) => items.with(1, item("d")), [a, item("d"), c], "$[1]"],
    [
      "removing and appending",
      (items) => [...items.slice(1), item("d")],
      [b, c, item("d")],
      "$[0]"
    ],
    [
      "changing a clone",
      (items) => structuredClone(items).map((each, at) => Object.assign(each, { count: at || 2 })),
      [item("a", 2), b, item("c", 2)],
      "$[0]"
    ],
    [
      "changing, reordering, removing and appending",
      (items) => [...items.slice(1).map(more).reverse(), item("a", 2)],
      [stored("c", 2), stored("b", 2), item("a", 2)],
      "$[0]"
    ],
    [
      "removing by structural equality",
      (items) => [...items.filter((each) => !Equal.equals(each, item("b"))), item("d")],
      [a, c, item("d")],
      "$[1]"
    ]
  ]
  for (const [title, change, after, path] of replacements)
    refuses(title, Items, [[a, b, c], path, after], change)

  check(
    "a copy keeps its own fields although it now equals another element",
    Items,
    [
      [a, { ...stored("a", 2), x: "second" }],
      [stored("a", 2), { ...stored("a", 3), x: "second" }]
    ],
    (items) => items.map(more)
  )
  let ticks = 0
  it.effect("a copy keeps its fields although each run gives it another time", () =>
    Effect.gen(function* () {
      const text = yield* textAfter(Items, JSON.stringify([a, b]), (items) =>
        items.map((each) => ({ ...each, count: 10 + ticks++ }))
      )
      expect(JSON.parse(text)).toEqual([stored("a", 10), stored("b", 11)])
    }).pipe(Effect.provide(quietNode()))
  )

  const twin = { ...a, x: "twin" }
  check("equal elements are told apart", Items, [[a, twin], [twin]], (items) => [{ ...items[1]! }])
  refuses("a clone of one of two equal elements", Items, [[a, twin], "$[0]"], (items) =>
    structuredClone(items.slice(1))
  )
  check(
    "an element takes its fields to another array",
    Schema.Struct({ open: Items, done: Items }),
    [
      { open: [a, b], done: [c] },
      { open: [b], done: [stored("a", 2), c] }
    ],
    ({ done, open }) => ({ open: open.slice(1), done: [more(open[0]!), ...done] })
  )
  check(
    "the values of a map keep their fields",
    Schema.ReadonlyMap(Schema.String, Item),
    [
      [
        ["a", a],
        ["b", b]
      ],
      [
        ["b", stored("b", 2)],
        ["c", item("c")]
      ]
    ],
    (map) =>
      new Map([
        ["b", more(map.get("b")!)],
        ["c", item("c")]
      ])
  )
  const bySku = (items: ReadonlyArray<Item>) => items.toSorted((p, q) => p.sku.localeCompare(q.sku))
  check(
    "a schema that sorts as it decodes moves the fields too",
    Items.pipe(
      Schema.decodeTo(Items, {
        decode: SchemaGetter.transform(bySku),
        encode: SchemaGetter.passthrough()
      })
    ),
    [
      [c, a, b],
      [a, b, c]
    ],
    (items) => items
  )

  class Line extends Schema.Class<Line>("Line")({ id: Schema.Int, count: Schema.Int }) {}
  class Order extends Schema.Class<Order>("Order")({ lines: Schema.Array(Line) }) {}
  check(
    "a new instance of a class gets the fields of the element with its id",
    Order,
    [
      {
        lines: [
          { id: 1, count: 1, x: 1 },
          { id: 2, count: 1, x: 2 }
        ],
        x: 0
      },
      {
        lines: [
          { id: 3, count: 1 },
          { id: 2, count: 5, x: 2 }
        ],
        x: 0
      }
    ],
    ({ lines }) =>
      new Order({
        lines: [new Line({ id: 3, count: 1 }), new Line({ id: lines[1]!.id, count: 5 })]
      })
  )

  class Product extends Schema.Class<Product>("Product")(Item.fields) {}
  refuses(
    "a new instance beside copies, which keep their fields without an id",
    Schema.Array(Product),
    [[a, b, c], "$[0]", [item("d"), stored("c", 2), stored("b", 2)]],
    (products) =>
      [item("d"), ...products.slice(1).map(more).reverse()].map((each) => new Product(each))
  )

  interface Tree {
    readonly children: ReadonlyArray<Tree>
  }
  const Tree: Schema.Codec<Tree> = Schema.Struct({
    children: Schema.Array(Schema.suspend(() => Tree))
  })
  const leaf = (x: number) => ({ children: [], x })
  check(
    "a recursive schema keeps the fields of a node that moves up",
    Tree,
    [
      { children: [{ children: [leaf(2)], x: 1 }], x: 0 },
      { children: [leaf(2)], x: 0 }
    ],
    ({ children }) => ({ children: children[0]!.children })
  )

  it.effect(
    "the change runs once, unless it builds an object that may be a copy of one with unknown fields",
    () =>
      Effect.gen(function* () {
        const callCountOf = (items: ReadonlyArray<Item>, change: Change) => {
          let count = 0
          const counted: Change = (value) => {
            count += 1
            return change(value)
          }
          return Effect.map(textAfter(Items, JSON.stringify(items), counted), () => count)
        }
        expect(yield* callCountOf([item("a")], (items) => items.map(more))).toBe(1)
        expect(yield* callCountOf([a], (items) => items.toReversed())).toBe(1)
        expect(yield* callCountOf([a, b], (items) => items.slice(1))).toBe(1)
        expect(yield* callCountOf([a], (items) => items.map(more))).toBe(2)
      }).pipe(Effect.provide(quietNode()))
  )
})

describe("in a union", () => {
  const Card = Schema.Struct({ kind: Schema.Literal("card"), last: Schema.String })
  const Cash = Schema.Struct({ kind: Schema.Literal("cash"), x: Schema.optionalKey(Schema.Int) })
  const Gift = Schema.Struct({ kind: Schema.Literal("gift") })
  const Payment = Schema.Union([Card, Cash, Gift])
  const card = { kind: "card", last: "1", x: 7 }
  check(
    "a field is kept that only another member knows",
    Payment,
    [card, { ...card, last: "2" }],
    () => ({ kind: "card" as const, last: "2" })
  )
  for (const kind of ["cash", "gift"] as const)
    check(`a new ${kind} member inherits nothing`, Payment, [card, { kind }], () => ({ kind }))
  check(
    "a copy that changes its member keeps only the unknown fields",
    Payment,
    [card, { kind: "gift", x: 7 }],
    (payment) => ({ ...payment, kind: "gift" as const })
  )
  check(
    "a member without a tag does not come back",
    Schema.Union([Schema.Struct({ radius: Schema.Int }), Schema.Struct({ side: Schema.Int })]),
    [{ radius: 1, x: 1 }, { side: 2 }],
    () => ({ side: 2 })
  )

  const OldItem = Schema.Struct({ name: Schema.String, count: Schema.FiniteFromString }).pipe(
    Schema.decodeTo(Item, {
      decode: SchemaGetter.transform(({ count, name }) => ({ sku: name, count })),
      encode: SchemaGetter.forbidden(() => "the old form is never written")
    })
  )
  check(
    "a converted form loses its old field, and keeps the unknown one",
    Schema.Array(Schema.Union([Item, OldItem])),
    [
      [{ name: "a", count: "1", x: "a" }, b],
      [a, b]
    ],
    (items) => items
  )
  check(
    "an old form is converted even if the new field has a default",
    Schema.Union([
      Schema.Struct({ sku: Schema.String.pipe(Schema.withDecodingDefaultKey(Effect.succeed(""))) }),
      OldItem
    ]),
    [{ name: "a", count: "1" }, { sku: "a" }],
    ({ sku }) => ({ sku })
  )
})

describe("through the constructor of a class", () => {
  class Email extends Schema.Class<Email>("Email")({ address: Schema.String }) {}
  class Retired extends Schema.Class<Retired>("Retired")({ ...Email.fields, at: Schema.Int }) {}
  class User extends Schema.Class<User>("User")({
    email: Email,
    past: Schema.Array(Retired),
    items: Schema.Array(Item),
    spare: Schema.Array(Item)
  }) {}
  const user = { email: { address: "old", x: true }, past: [], items: [a, b], spare: [], x: 0 }
  const withNew = { ...user, email: { address: "new" } }
  const email = new Email({ address: "new" })
  const withEmail = (old: User) => new User({ ...old, email })

  check(
    "a copy in a field keeps its fields",
    User,
    [user, { ...user, email: { address: "new", x: true } }],
    (old) => new User({ ...old, email: new Email({ ...old.email, address: "new" }) })
  )
  check(
    "a copy of a plain struct keeps its fields",
    User,
    [user, { ...user, items: [stored("b", 2), stored("a", 2)] }],
    (old) => User.make({ ...old, items: old.items.map(more).reverse() })
  )
  check(
    "a copy keeps its fields through two constructors",
    User,
    [user, { ...user, items: [stored("a", 3), stored("b", 3)] }],
    (old) => [1, 2].reduce((last) => new User({ ...last, items: last.items.map(more) }), old)
  )
  check(
    "a struct and a copy take their fields to another array",
    User,
    [user, { ...user, items: [], spare: [stored("b", 2), a] }],
    (old) => new User({ ...old, items: [], spare: [more(old.items[1]!), old.items[0]!] })
  )
  check(
    "an equal element can be appended",
    User,
    [user, { ...user, items: [a, b, item("a")] }],
    (old) => new User({ ...old, items: [...old.items, item("a")] })
  )
  refuses("a new instance in a field", User, [user, "$.email", withNew], withEmail)
  refuses("a new instance after a look at the old hash", User, [user, "$.email", withNew], (old) =>
    Hash.hash(old.email) === Hash.hash(email) ? old : withEmail(old)
  )
  refuses(
    "a new instance after the old one was printed",
    User,
    [user, "$.email", withNew],
    (old) => (`${old.email}` === "" ? old : withEmail(old))
  )
  check(
    "a copy in another class takes the fields, and the new instance in its place gets none",
    User,
    [user, { ...withNew, past: [{ address: "old", at: 1, x: true }] }],
    (old) => new User({ ...old, email, past: [new Retired({ ...old.email, at: 1 })] })
  )
  check(
    "copies that swap their values keep their own fields",
    User,
    [
      { ...user, items: [a, { ...stored("a", 2), x: "b" }] },
      { ...user, items: [stored("a", 2), { ...a, x: "b" }] }
    ],
    (old) =>
      new User({ ...old, items: old.items.map((each) => ({ ...each, count: 3 - each.count })) })
  )
  refuses(
    "a new element after a copy was thrown away",
    User,
    [{ ...user, items: [a] }, "$.items[0]", { ...user, items: [item("d")] }],
    (old) => new User({ ...old, items: [...old.items.map(more).slice(1), item("d")] })
  )

  class Account extends Schema.Class<Account>("Account")({
    maybe: Schema.OptionFromNullOr(Item),
    secret: Schema.Redacted(Item)
  }) {}
  check(
    "copies within an option and a secret keep their fields",
    Account,
    [
      { maybe: a, secret: b },
      { maybe: more(a), secret: more(b) }
    ],
    ({ maybe, secret }) =>
      new Account({
        maybe: Option.map(maybe, more),
        secret: Redacted.make(more(Redacted.value(secret)))
      })
  )

  class Ranking extends Schema.Class<Ranking>("Ranking")({ items: Schema.Array(Item) }) {
    constructor({ items }: { readonly items: ReadonlyArray<Item> }) {
      super({ items: items.toSorted((one, other) => one.count - other.count) })
    }
  }
  const reranked = ({ items }: Ranking) => ({
    items: items.map((each, at) => ({ ...each, count: 5 - at }))
  })
  check(
    "a constructor that sorts moves the fields too",
    Ranking,
    [{ items: [a, b] }, { items: [stored("b", 4), stored("a", 5)] }],
    (old) => new Ranking(reranked(old))
  )
  refuses(
    "copies that `make` has rebuilt before a constructor sorts them",
    Ranking,
    [{ items: [a, b] }, "$.items[0]"],
    (old) => Ranking.make(reranked(old))
  )

  class Frozen extends Schema.Class<Frozen>("Frozen")(Item.fields) {
    constructor(fields: Item) {
      super(fields)
      Object.freeze(this)
    }
  }
  refuses("a copy of a frozen instance", Schema.Array(Frozen), [[a], "$[0]"], ([old]) => [
    new Frozen(more(old!))
  ])

  it.effect("changes that overlap, fail or are interrupted leave the class as it was", () =>
    Effect.gen(function* () {
      const base = Object.getPrototypeOf(User)
      const { modify } = RecordBytes.make(User, "user")
      const stop = Latch.makeUnsafe(false)
      const changeUntil = (secondRun: Effect.Effect<void, string>) => {
        const runs = [Effect.void, secondRun]
        const change = (old: User) =>
          Effect.andThen(runs.shift()!, User.makeEffect({ ...old, items: old.items.map(more) }))
        return start(
          modify({ key: "a", bytes: Buffer.from(JSON.stringify(user)) }, change, {
            newObjects: false
          })
        )
      }
      const [first, second] = [yield* changeUntil(Effect.never), yield* changeUntil(stop.await)]
      yield* Fiber.await(yield* changeUntil(Effect.fail("second run")))
      yield* Effect.andThen(Fiber.interrupt(first), stop.open)
      expect(JSON.parse(`${(yield* Fiber.join(second)).bytes}`).items).toEqual([a, b].map(more))
      expect(Object.getPrototypeOf(User)).toBe(base)
    })
  )
})

it.effect("a copy that an earlier change has kept is new to a later change", () =>
  Effect.gen(function* () {
    let copy: Item | undefined
    yield* textAfter(Schema.Array(Item), JSON.stringify([a]), ([old]) => {
      copy = more(old!)
      return [copy]
    })
    const text = yield* textAfter(Schema.Array(Item), JSON.stringify([b]), (items) => [
      ...items,
      copy!
    ])
    expect(JSON.parse(text)).toEqual([b, item("a", 2)])
  }).pipe(Effect.provide(quietNode()))
)

describe("a change that the marks of copies mislead", () => {
  const Items = Schema.Array(Item)
  const isA = (each: Item) => isDeepStrictEqual(each, item("a"))
  check("stores its own result", Items, [[a, b], [b]], (items) =>
    structuredClone(items.filter((each) => !isA(each)))
  )
  refuses("if it removes one", Items, [[a, b], "$[0]"], (items) =>
    items.filter((each) => !isA(each)).map(more)
  )
  refuses("if it changes one", Items, [[a, b], "$[0]"], (items) =>
    items.map((each) => (isA(each) ? more(each) : each))
  )
  refuses("if it relies on finding one", Items, [[a, b], "$[0]"], (items) =>
    items.with(0, more(items.find(isA)!))
  )
})

check(
  "an object with another `id` inherits nothing",
  Schema.Struct({ owner: Schema.Struct({ id: Schema.Int }) }),
  [{ owner: { id: 1, isAdmin: true } }, { owner: { id: 2 } }],
  () => ({ owner: { id: 2 } })
)

const Members = Schema.Array(Schema.Struct({ id: Schema.Int, item: Item }))
check(
  "an element with another `id` inherits nothing, even within it",
  Members,
  [[{ id: 1, item: a, x: 1 }], [{ id: 2, item: item("a") }]],
  () => [{ id: 2, item: item("a") }]
)

check(
  "a changed clone keeps the fields of its `id`, also in another array",
  Schema.Struct({ open: Members, done: Members }),
  [
    { open: [{ id: 1, item: item("a"), x: 1 }], done: [] },
    { open: [], done: [{ id: 1, item: item("b"), x: 1 }] }
  ],
  () => ({ open: [], done: [{ id: 1, item: item("b") }] })
)

check(
  "an equal `id` under another schema is another object",
  Schema.Struct({
    admins: Schema.Array(Schema.Struct({ id: Schema.Int, name: Schema.String })),
    tags: Schema.Array(Schema.Struct({ id: Schema.Int, name: Schema.String }))
  }),
  [
    { admins: [{ id: 1, name: "ada", x: 1 }], tags: [] },
    { admins: [], tags: [{ id: 1, name: "red" }] }
  ],
  () => ({ admins: [], tags: [{ id: 1, name: "red" }] })
)

const member = { id: 1, item: item("a") }
check(
  "a copy with another `id` inherits nothing beside its source",
  Members,
  [
    [{ ...member, x: 1 }],
    [
      { ...member, x: 1 },
      { ...member, id: 2 }
    ]
  ],
  (members) => [...members, { ...members[0]!, id: 2 }]
)

check(
  "a copy with another `id` keeps the fields if it replaces its source",
  Members,
  [[{ ...member, x: 1 }], [{ ...member, id: 2, x: 1 }]],
  (members) => members.map((each) => ({ ...each, id: 2 }))
)

refuses(
  "a new element in a clone, in which the unchanged elements keep their fields",
  Schema.Struct({ team: Schema.Struct({ items: Schema.Array(Item) }) }),
  [{ team: { items: [a, b] } }, "$.team.items[0]", { team: { items: [b, item("c")] } }],
  () => ({ team: { items: [item("b"), item("c")] } })
)

refuses(
  "a copy that two renamed fields hide",
  Schema.Struct({ home: Item, work: Item }).pipe(Schema.encodeKeys({ home: "h", work: "w" })),
  [{ h: a, w: b }, "$.h"],
  ({ home, work }) => ({ home: more(home), work })
)

check(
  "the elements of renamed arrays keep their fields",
  Schema.Struct({ lineItems: Schema.Array(Item), gifts: Schema.Array(Item) }).pipe(
    Schema.encodeKeys({ lineItems: "line_items", gifts: "free" })
  ),
  [
    { line_items: [a], free: [b] },
    { line_items: [stored("a", 2)], free: [stored("b", 2)] }
  ],
  (order) => ({ gifts: order.gifts.map(more), lineItems: order.lineItems.map(more) })
)

check(
  "the record itself keeps its fields if its `id` changes",
  Schema.Struct({ id: Schema.Int }),
  [
    { id: 1, x: 1 },
    { id: 2, x: 1 }
  ],
  () => ({ id: 2 })
)

for (const other of [b, { ...stored("a", 5), x: "b" }]) {
  let runCount = 0
  refuses(
    `a change that orders at random (${other.sku})`,
    Schema.Array(Item),
    [[a, other], "$[0]"],
    (items) => (runCount++ % 2 === 0 ? items : items.toReversed()).map(more)
  )
}

{
  let runCount = 0
  refuses(
    "a change that picks at random among elements, of which two are equal",
    Schema.Array(Schema.Struct({ count: Schema.Int })),
    [[{ count: 1 }, { count: 1 }, { count: 5, x: "c" }], "$[2]"],
    (items) =>
      [items[0], items[1 + (runCount++ % 2)]].map((each) => ({ ...each, count: each.count + 1 }))
  )
}

{
  // The clock ticks in the middle of the second run.
  const times = [7, 7, 7, 8]
  const at = (time: number) => ["a", "b"].map((x) => ({ at: time, x }))
  check(
    "equal elements keep their fields if a change gives them the time",
    Schema.Array(Schema.Struct({ at: Schema.Int })),
    [at(1), at(7)],
    (items) => items.map((each) => ({ ...each, at: times.shift()! }))
  )
}

describe("a random change stores what a program that knows every field would store", () => {
  const fields = { open: Schema.Array(Item), done: Schema.Array(Item) }
  const Board = Schema.Struct(fields)
  class BoardClass extends Schema.Class<BoardClass>("Board")(fields) {}
  type Board = typeof Board.Type

  function caseOf(seed: number) {
    const { below } = seededNumbers(seed)
    let skuCount = 0
    const some = (countMax: number, make: (sku: string, count: number) => Item) =>
      Array.from({ length: below(countMax + 1) }, () => make(`s${skuCount++}`, below(4)))
    const listOf = () => some(4, (sku, count) => (below(4) === 0 ? item : stored)(sku, count))
    const before = { open: listOf(), done: listOf() }
    const plans = [...before.open, ...before.done].map(() => [below(4), below(5)])
    const [added, isReversed] = [some(1, item), below(2) === 0]
    const change = (board: Board): Board => {
      const next = { open: [] as Array<Item>, done: [] as Array<Item> }
      for (const [at, each] of [...board.open, ...board.done].entries()) {
        const [step, move] = plans[at]
        const isOpen = at < board.open.length === move > 0
        if (step > 0) next[isOpen ? "open" : "done"].push(step === 1 ? more(each) : each)
      }
      return { open: [...next.open, ...added], done: isReversed ? next.done.reverse() : next.done }
    }
    return {
      text: JSON.stringify(before),
      after: change(before),
      change,
      hasAdded: added.length > 0
    }
  }
  const seeds = Array.from({ length: seedCount({ few: 500, all: 2_000 }) }, (_, at) => at)

  /** Returns the seeds whose change is refused. */
  const refusedOf = <A extends Board>(
    schema: Schema.Codec<A, unknown>,
    build: (board: Board) => A
  ) => {
    const { modify } = RecordBytes.make(schema, "board")
    return seeds.filter((seed) => {
      const { after, change, hasAdded, text } = caseOf(seed)
      const changed = modify(
        { key: "a", bytes: Buffer.from(text) },
        (board) => Effect.succeed(build(change(board))),
        { newObjects: hasAdded }
      )
      const result = Effect.runSync(
        Effect.catchTag(changed, "FieldOwnerUnclear", () => Effect.undefined)
      )
      if (result !== undefined) expect(JSON.parse(`${result.bytes}`), `seed ${seed}`).toEqual(after)
      return result === undefined
    })
  }

  it("on plain structs", () => expect(refusedOf(Board, (board) => board)).toEqual([]))

  it("through a constructor", () =>
    expect(refusedOf(BoardClass, (board) => new BoardClass(board))).toEqual([]))
})
