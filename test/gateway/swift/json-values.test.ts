/** The parser of long JSON arrays must agree with `JSON.parse`. */
import { expect, test } from 'vitest';
import { parseFields } from '../../../src/gateway/swift/json-values.ts';

/** Each `_` becomes enough white space to end a part. */
const expand = (text: string) => text.replaceAll('_', ' '.repeat(256 << 10));
const parse = (text: string) => parseFields(Buffer.from(expand(text)), { core: {} } as never);

test.each([
  '{"a":[1_,2,3_,4],"b":[_],"c":5}',
  '{"a":[[1_,2],{"b":[3]_,"c":4}_,5],"d":{"e":[6_,7]}}',
  String.raw`{"[":["_,]\"\\"_,"é"],"a":[1],"a":[2]}`,
])('parses %s', async (text) => {
  expect(await parse(text)).toEqual(JSON.parse(expand(text)));
});

test.each(['{"a":[1_,]}', '{"a":[_,1]}', '{"a":[1_,_,2]}', '{"a":[1_,2}}', '{"a":[1_,2', '{"a":[1]2}', ''])(
  'refuses %s',
  (text) => expect(parse(text)).rejects.toThrow(SyntaxError),
);
