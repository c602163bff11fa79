/** `modify` keeps each stored field that the schema does not know, with the object that it belongs to. */
import { isDeepStrictEqual } from "node:util"
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Equal from "effect/Equal"
import * as Option from "effect/Option"
import * as Redacted from "effect/Redacted"
import * as Schema from "effect/Schema"
import * as SchemaGetter from "effect/SchemaGetter"
import { Kv, KvValues } from "../../../src/index.ts"
import { quietNode } from "../../support/QuietNode.ts"

/** Returns the stored text after the change. In these tests, `x` is a field that the schema does not know. */
const textAfter = Effect.fnUntraced(function* <A>(
  value: Schema.Codec<A, unknown>,
  text: string,
  change: (value: A) => NoInfer<A>
) {
  const view = yield* KvValues.make({ prefix: "r/", value })
  yield* Kv.put("r/a", text)
  const result = yield* view.modify("a", change)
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
    (user) => ({ item: item("a", user.item.count + 1) })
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
    ["replacing", (items) => items.with(1, item("d")), [a, item("d"), c]],
    ["removing and appending", (items) => [...items.slice(1), item("d")], [b, c, item("d")]],
    [
      "changing every field",
      (items) => items.with(1, { ...items[1]!, ...item("d", 2) }),
      [a, { ...item("d", 2), x: "b" }, c]
    ],
    [
      "changing, reordering, removing and appending",
      (items) => [...items.slice(1).map(more).reverse(), item("a", 2)],
      [stored("c", 2), stored("b", 2), item("a", 2)]
    ],
    [
      "changing in place",
      (items) => (items as Array<Item>).reverse().map((each) => Object.assign(each, { count: 2 })),
      [stored("c", 2), stored("b", 2), stored("a", 2)]
    ],
    [
      "removing by structural equality",
      (items) => [...items.filter((each) => !Equal.equals(each, item("b"))), item("d")],
      [a, c, item("d")]
    ]
  ]
  for (const [title, change, after] of cases)
    check(`${title} leaves each element its own fields`, Items, [[a, b, c], after], change)

  const twin = { ...a, x: "twin" }
  check("equal elements are told apart", Items, [[a, twin], [twin]], (items) => [{ ...items[1]! }])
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
      new Order({ lines: [new Line({ id: 3, count: 1 }), new Line({ ...lines[1]!, count: 5 })] })
  )

  class Product extends Schema.Class<Product>("Product")(Item.fields) {}
  check(
    "a copy of an instance keeps its fields without an id, and a similar new instance gets none",
    Schema.Array(Product),
    [
      [a, b, c],
      [item("d"), stored("c", 2), stored("b", 2)]
    ],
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
    "the change runs once, unless an element may be a copy of one with unknown fields",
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
        expect(yield* callCountOf([a], (items) => [...items, item("b")])).toBe(1)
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

describe("a change that compares objects stores its own result", () => {
  const Items = Schema.Array(Item)
  const isA = (each: Item) => isDeepStrictEqual(each, item("a"))
  check("if it removes one", Items, [[a, b], [item("b", 2)]], (items) =>
    items.filter((each) => !isA(each)).map(more)
  )
  check(
    "if it changes one",
    Items,
    [
      [a, b],
      [item("a", 2), b]
    ],
    (items) => items.map((each) => (isA(each) ? more(each) : { ...each }))
  )
  check(
    "if it relies on finding one",
    Items,
    [
      [a, b],
      [item("a", 2), b]
    ],
    (items) => items.with(0, more(items.find(isA)!))
  )
})

check(
  "an object with another `id` inherits nothing",
  Schema.Struct({ owner: Schema.Struct({ id: Schema.Int }) }),
  [{ owner: { id: 1, isAdmin: true } }, { owner: { id: 2 } }],
  () => ({ owner: { id: 2 } })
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

it.effect("a change that orders at random gives no element the fields of another", () =>
  Effect.gen(function* () {
    let runCount = 0
    const text = yield* textAfter(Schema.Array(Item), JSON.stringify([a, b]), (items) =>
      (runCount++ === 0 ? items : items.toReversed()).map(more)
    )
    expect(runCount).toBe(2)
    for (const { sku, x = sku } of JSON.parse(text)) expect(x).toBe(sku)
  }).pipe(Effect.provide(quietNode()))
)
