/** A table of keys and values is read as spreadsheets save it, and is refused where it is ambiguous. */
import { describe, expect, it } from "@effect/vitest"
import * as Result from "effect/Result"
import * as Limits from "../../../../src/domain/Limits.ts"
import { KeyValueCsvReader, type Options } from "../../../../src/domain/store/kv/KeyValueCsv.ts"
import { failureOf } from "../../base/bytes/Decoding.ts"

const read = (text: string, options?: Options) => {
  const reader = new KeyValueCsvReader(options)
  return Result.flatMap(reader.push(Buffer.from(text)), (first) =>
    Result.map(reader.end(), (last) =>
      [...first, ...last].map(({ key, value }) => [key, value].map(String))
    )
  )
}
const pairsOf = (text: string, options?: Options) => Result.getOrThrow(read(text, options))

describe("a CSV table of keys and values", () => {
  const expected = [
    ["city", "Zürich"],
    ["007", "1,50"],
    ["empty", ""]
  ]

  it.each([
    'key,value\ncity,Zürich\n007,"1,50"\nempty,\n',
    "\u{feff}Key;Value\r\ncity;Zürich\r\n007;1,50\r\nempty;",
    "value\tkey\rZürich\tcity\r1,50\t007\r\tempty\r",
    'key, value, note\ncity, Zürich, x\n007, "1,50" \nempty, ,\n',
    '"key", "value"\ncity, Zürich\n"007",  "1,50"\nempty, ""',
    "Prices, 2027\n;key;value\n0;city;Zürich\n1;007;1,50\n2;empty;\n",
    '"Prices, 2027"\n\nkey,value,ttl,release\ncity,Zürich\n007,"1,50",,1\nempty,\ncity,Zürich\n',
    'key,value,note\ncity,Zürich\n007,"1,50"\nempty,',
    'key,value\ncity,Zürich,\n007,"1,50",,\nempty,,\n',
    '#TYPE Pair`2[[System.String, mscorlib]]\nkey,value\ncity,Zürich\n007,"1,50"\nempty,',
    "#TYPE Pair`2[[System.String, mscorlib]]\nkey;value\ncity;Zürich\n007;1,50\nempty;",
    '#TYPE System.Object\r\n"Key","Value"\r\n"city","Zürich"\r\n"007","1,50"\r\n"empty",\r\n',
    "sep=;\nkey;value\ncity;Zürich\n007;1,50\nempty;\n",
    ';;\n"key";"value";\n"city";"Zürich";\n\n007;1,50;\n;;\nempty;"";\n \n'
  ])(
    "gives the same pairs whatever its delimiter, padding, title, columns, quoting and line endings: %j",
    (text) => {
      expect(pairsOf(text)).toEqual(expected)
    }
  )

  it("keeps spaces and line ends in a value, and spaces in a quoted key", () => {
    expect(pairsOf('key,value\n" a", b \nc,"d\r\ne\n"')).toEqual([
      [" a", " b "],
      ["c", "d\r\ne\n"]
    ])
  })

  it("keeps a tab and the quotes that follow it", () => {
    expect(pairsOf('key,value\na,\t"b"\nc,\t"d" e')).toEqual([
      ["a", '\t"b"'],
      ["c", '\t"d" e']
    ])
  })

  it("keeps spaces in a value if only another column's name is padded", () => {
    expect(pairsOf("key,value, note\na, b ,c")).toEqual([["a", " b "]])
  })

  it("has its title and its extra columns reported, with a warning unless the user chose a column", () => {
    for (const options of [{}, { keyColumn: "key" }]) {
      const reader = new KeyValueCsvReader(options)
      reader.push(Buffer.from("s3cret\n,key,value,Note,\n0,a,b,s3cret,\n"))
      expect([...reader.skippedFields]).toEqual(["Note", "column 1"])
      expect(reader.warning()).toContain("skipped (line 1)")
      expect(reader.warning()!.includes('"Note", "column 1"')).toBe(!("keyColumn" in options))
    }
  })

  it.each(["TTL", "ttlSeconds", "expires_at", "Expiry date", "leaseId", "validUntil", "max-age"])(
    "is refused if a row has a lifetime in the column %s",
    (name) => {
      for (const options of [{}, { keyColumn: "key" }]) {
        const { message } = failureOf(read(`key,value,${name}\na,b,60`, options))
        expect(message).toMatch(/^line 2 .*column 3.*permanent/)
      }
    }
  )

  it.each(["0", "-1", "Never", "NONE", "null", "True", " false"])(
    "may have %j in a lifetime's column",
    (cell) => {
      expect(pairsOf(`key,value,Expiration Date\na,b,${cell}`)).toEqual([["a", "b"]])
    }
  )

  it("may have another key or value only if the user chose that column", () => {
    const text = "name,key,value,valueBase64\na,b,c,AAEC"
    expect(pairsOf(text, { keyColumn: "name", valueColumn: "value" })).toEqual([["a", "c"]])
    expect(failureOf(read(text, { keyColumn: "name" })).message).toContain("(column 4)")
    expect(pairsOf("key,value,valueBase64\na,b,")).toEqual([["a", "b"]])
  })

  it("may have other names for the key and value columns", () => {
    const text = "price, net;SKU;note\n1,50;a;x"
    const options = { keyColumn: "sku", valueColumn: "Price, net", delimiter: "semicolon" } as const
    expect(pairsOf(text, options)).toEqual([["a", "1,50"]])
    expect(pairsOf(",key,value\n0,a,b", { valueColumn: "value" })).toEqual([["a", "b"]])
  })

  it.each([
    ["", "line 1 is invalid (header): the input is empty"],
    ["s3cret,s3cret", 'line 1 is invalid (header): no column is named "key"'],
    ["\nkey,s3cret", 'line 2 is invalid (header): no column is named "value"'],
    ["key,value,Value", 'line 1 is invalid (header): 2 columns are named "value"'],
    ["s3cret\nkey,price", 'line 2 is invalid (header): no column is named "value"'],
    ["a,s3cret\nkey,value\nz,1", "line 1 is invalid (whole row): the row might be data"],
    ["a,s3cret\nb,\nkey,value", "line 1 is invalid (whole row): the row might be data"],
    ["a,s3cret\r\r\nkey,value\r\r\n", "line 1 is invalid (whole row): the row might be data"],
    ["a,b;s3cret\nkey;value", "line 1 is invalid (whole row): the row might be data"],
    ["Prices, 2027\n\nkey,value", "or remove the row if it is a title"],
    ["key,value,note\na,s3cret,b,\n", "line 2 is invalid (number of cells): this row has 4 cells,"],
    ['key, value\na,\t"s3cret"', "line 2 is invalid (column 2): only spaces may precede"],
    ["key,value,valueBase64\na,,s3cret", "line 2 is invalid (column 3): this might hold the"],
    ["key,value\ns3cret,1\nb,1\ns3cret,2", "line 4 is invalid (column 1): line 2 has the same key"],
    ["key,value,\na,1,s3cret", "line 2 is invalid (column 3): this cell is in a column without"],
    ["key,value\na,1,s3cret", "line 2 is invalid (number of cells): this row has 3 cells,"],
    ["key,value\ns3cret", "line 2 is invalid (number of cells): this row has 1 cell,"],
    ["key,value\na,b\n\u{feff}key,value", "line 3 is invalid (whole row): the row repeats"],
    ["key,value\ns3cret ,b", "line 2 is invalid (column 1): the cell begins or ends with a space"],
    ["key,value\n,s3cret", "line 2 is invalid (column 1): the key is empty"]
  ])(
    "is refused if its header or a row is invalid, with an error that names the line but quotes no content: %j",
    (text, message) => {
      const refusal = failureOf(read(text))
      expect(refusal._tag).toBe("KeyValueLineInvalid")
      expect(refusal.message).toContain(message)
      expect(refusal.message).not.toMatch(/s3cret|keyBase64/)
    }
  )

  it("may hold a value of the maximum size, and is refused if the value is one byte larger", () => {
    const quotes = '""'.repeat(Limits.valueBytesMax)
    expect(pairsOf(`key,value\na,"${quotes}"`)[0]![1]).toHaveLength(Limits.valueBytesMax)
    expect(failureOf(read(`key,value\na,"${quotes}x"`)).message).toMatch(
      /\(column 2\): the value has/
    )
  })
})
