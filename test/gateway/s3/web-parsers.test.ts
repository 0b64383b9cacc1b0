/** Property tests of the parsers for forms, their policies, CORS rules and lifecycle rules. */
import { buffer } from 'node:stream/consumers';
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { DAY_MS } from '../../../src/base/index.ts';
import { findCorsRule } from '../../../src/gateway/object-http/cors.ts';
import { decodeCors, encodeCors, parseCors, renderCors } from '../../../src/gateway/s3/cors-rules.ts';
import { S3Error } from '../../../src/gateway/s3/errors.ts';
import { readForm } from '../../../src/gateway/s3/forms/form-data.ts';
import { enforcePolicy, parsePolicy } from '../../../src/gateway/s3/forms/policy.ts';
import { parseLifecycle, renderLifecycle } from '../../../src/gateway/s3/lifecycle-xml.ts';
import { parseXml } from '../../../src/gateway/s3/xml-input.ts';
import { renderXml, type XmlTree } from '../../../src/gateway/s3/xml-output.ts';
import { decodeLifecycle, encodeLifecycle, type LifecycleRule } from '../../../src/objects/index.ts';

const TYPE = 'multipart/form-data; boundary=bound';
const part = (disposition: string, content: string) =>
  `--bound\r\nContent-Disposition: form-data; ${disposition}\r\n\r\n${content}\r\n`;
const textOf = (...pieces: string[]) => fc.array(fc.constantFrom(...pieces)).map((chosen) => chosen.join(''));
const document = (content: XmlTree | string) =>
  parseXml(Buffer.from(`<Root>${typeof content === 'string' ? content : renderXml(content)}</Root>`), 'Root');

const read = (body: AsyncIterable<Uint8Array>, nowMs = () => 0) => readForm(TYPE, body, { nowMs });

async function readAll(body: Buffer, sizes: readonly number[]) {
  async function* chunks() {
    for (let [at, turn] = [0, 0]; at < body.length; at += sizes[turn++ % sizes.length]!)
      yield body.subarray(at, at + sizes[turn % sizes.length]!);
  }
  const { fields, filename, file } = await read(chunks());
  return { fields: Object.fromEntries(fields), filename, file: String(await buffer(file)) };
}

/** Returns the code of a refusal. Any other error fails the test. */
function outcomeOf(parse: () => unknown): string {
  try {
    parse();
    return 'accepted';
  } catch (error) {
    if (error instanceof S3Error) return error.code;
    throw error;
  }
}

describe('the parser of forms', () => {
  const content = textOf('\r', '\n', '\r\n', '-', '\r\n--', '\r\n--boun', 'x', '\u{1f600}');
  const sizes = fc.array(fc.oneof(fc.integer({ min: 1, max: 12 }), fc.constant(999)), { minLength: 1 });
  const formOf = (value: string, file: string) =>
    Buffer.from(
      `${part('name="Key"', value)}${part('name="file"; filename="a/é.txt"', file)}${part('name="late"', 'x')}--bound--`,
    );

  it('returns the exact bytes, however the body is split', () =>
    fc.assert(
      fc.asyncProperty(content, content, sizes, async (value, file, split) => {
        expect(await readAll(formOf(value, file), split)).toEqual({ fields: { key: value }, filename: 'é.txt', file });
      }),
      { numRuns: 300 },
    ));

  it('fails for every truncation', async () => {
    const form = formOf('k', 'content');
    for (let length = 0; length < form.length; length++)
      for (const split of [7, 999])
        await expect(readAll(form.subarray(0, length), [split])).rejects.toMatchObject({
          code: 'MalformedPOSTRequest',
        });
  });

  it('ends with a result or a refusal for any input', () => {
    const disposition = 'Content-Disposition: form-data';
    const junk = fc.array(
      fc.constantFrom(
        ...['--bound', '\r\n--bound\r\n', '\r\n--bound--', '\r\n', '\r\n\r\n', '--', 'x', '"', '; ', '=', '\xff'],
        ...[
          disposition,
          `${disposition}; name=file`,
          '; filename*=x',
          '; name',
          '\r\nContent-Type: a=b',
          '; charset=x',
        ],
      ),
      { size: 'medium' },
    );
    return fc.assert(
      fc.asyncProperty(junk, sizes, async (pieces, split) => {
        const body = Buffer.from(`--bound\r\n${disposition}${pieces.join('')}\r\n--bound--`, 'latin1');
        await readAll(body, split).catch((error: unknown) => expect(error).toBeInstanceOf(S3Error));
      }),
      { numRuns: 400 },
    );
  });

  it('reads no further than its consumer, and stops at its limits', async () => {
    let reads = 0;
    async function* endless(start: string, repeated = () => 'x'.repeat(16 << 10)) {
      yield Buffer.from(start);
      for (reads = 0; ; reads++) yield Buffer.from(repeated());
    }
    const form = await read(endless(part('name=file', '')));
    let bytes = 0;
    for await (const chunk of form.file) {
      bytes += chunk.byteLength;
      if (bytes >= 1 << 20) break;
    }
    expect(reads).toBeLessThan(66);
    const tooLong = { code: 'MaxPostPreDataLengthExceededError' };
    for (const start of ['', part('name=key', ''), '--bound\r\nContent-Type: '])
      await expect(read(endless(start))).rejects.toMatchObject(tooLong);
    await expect(read(endless('', () => part(`name=f${reads}`, '')))).rejects.toMatchObject(tooLong);
    expect(reads).toBeLessThan(132);
    reads = 0;
    const slow = read(
      endless('', () => 'x'),
      () => reads * 1000,
    );
    await expect(slow).rejects.toMatchObject({ code: 'RequestTimeout' });
    const trailing = await read(endless(`${part('name=file', '')}--bound--`));
    await expect(buffer(trailing.file)).rejects.toMatchObject(tooLong);
  });
});

describe('the policy of a form', () => {
  const encode = (conditions: unknown) =>
    Buffer.from(JSON.stringify({ expiration: '2030-01-01T00:00:00Z', conditions })).toString('base64');

  it('is parsed or refused, whatever its conditions are', () => {
    const operand = fc.oneof(fc.constantFrom('eq', 'starts-with', 'content-length-range', '$key'), fc.jsonValue());
    fc.assert(
      fc.property(fc.array(fc.oneof(fc.array(operand, { maxLength: 4 }), fc.jsonValue())), (conditions) => {
        expect(outcomeOf(() => parsePolicy(encode(conditions)))).toMatch(/^(accepted|InvalidPolicyDocument)$/);
      }),
    );
    expect(outcomeOf(() => parsePolicy(btoa('['.repeat(48_000))))).toBe('InvalidPolicyDocument');
  });

  it('allows exactly the values that meet all conditions', () => {
    const text = textOf('a', '$', '\\', '"').map((value) => value.slice(0, 2));
    fc.assert(
      fc.property(text, text, text, (prefix, exact, value) => {
        const policy = parsePolicy(encode([['starts-with', '$KEY', prefix], { key: exact }]));
        const isAllowed = outcomeOf(() => enforcePolicy(policy, new Map([['key', value]]), 0)) === 'accepted';
        expect(isAllowed).toBe(value === exact && value.startsWith(prefix));
      }),
      { numRuns: 500 },
    );
  });
});

describe('CORS rules', () => {
  const pattern = fc.stringMatching(/^[ab<&]{1,2}\*?[ab]{0,2}$/);
  const rule = fc.record(
    {
      id: textOf(' ', '007', '<'),
      origins: fc.array(pattern, { minLength: 1 }),
      methods: fc.subarray(['GET', 'PUT', 'DELETE'], { minLength: 1 }),
      headers: fc.array(pattern),
      exposedHeaders: fc.subarray(['ETag', 'x-amz-meta-a']),
      maxAgeSeconds: fc.nat(),
    },
    { requiredKeys: ['origins', 'methods', 'headers', 'exposedHeaders'] },
  );

  it('are the same after XML and storage', () =>
    fc.assert(
      fc.property(fc.array(rule, { minLength: 1, maxLength: 3 }), (rules) => {
        expect(decodeCors(encodeCors(parseCors(document(renderCors(rules)))))).toEqual(rules);
      }),
      { numRuns: 50 },
    ));

  it('match an origin like an anchored regular expression', () =>
    fc.assert(
      fc.property(pattern, fc.stringMatching(/^[ab]{0,4}$/), (allowed, origin) => {
        const rules = [{ origins: [allowed], methods: ['GET'], headers: [], exposedHeaders: [] }];
        const isFound = findCorsRule(rules, { origin, method: 'GET', headers: [] }) !== null;
        expect(isFound).toBe(new RegExp(`^${allowed.replace('*', '.*')}$`).test(origin));
      }),
      { numRuns: 1000, examples: [['ab*ba', 'aba']] },
    ));
});

describe('lifecycle rules', () => {
  const parse = (content: XmlTree | string) => parseLifecycle(document(content), () => 'new');
  const text = textOf(' ', '007', '&', '__proto__', '\u{1f600}', '/');
  const days = fc.integer({ min: 1, max: 99_999 });
  const filter = fc.record(
    {
      prefix: text,
      tags: fc.tuple(text, text).map(([a, b]) => [
        { key: 'b', value: a },
        { key: 'a', value: b },
      ]),
      largerThanBytes: fc.nat(9),
      smallerThanBytes: fc.integer({ min: 10 }),
    },
    { requiredKeys: [] },
  );
  const rule: fc.Arbitrary<LifecycleRule> = fc.oneof(
    fc.record({
      id: fc.constant(' 007'),
      isEnabled: fc.boolean(),
      filter,
      expiration: fc.oneof(fc.record({ days }), fc.record({ dateMs: days.map((count) => (count - 1) * DAY_MS) })),
      noncurrent: fc.record({ days, keptVersions: fc.integer({ min: 1, max: 100 }) }, { requiredKeys: ['days'] }),
    }),
    fc.record({
      id: fc.constant('bare'),
      isEnabled: fc.boolean(),
      filter: fc.record({ prefix: text }),
      hasBarePrefix: fc.constant(true),
      expiration: fc.record({ removesMarkers: fc.boolean() }),
      abortUploadDays: days,
    }),
  );

  it('are the same after XML and storage', () =>
    fc.assert(
      fc.property(rule, (each) => {
        expect(decodeLifecycle(encodeLifecycle(parse(renderLifecycle([each]))))).toEqual([each]);
      }),
    ));

  it('are refused if any element has an unknown name', () =>
    fc.assert(
      fc.property(rule, fc.nat(), (each, choice) => {
        const xml = renderXml(renderLifecycle([each]));
        const names = xml.match(/(?<=<)\w+/g)!;
        const changed = xml.replaceAll(new RegExp(`(</?)${names[choice % names.length]}>`, 'g'), '$1Other>');
        expect(outcomeOf(() => parse(changed))).toBe('MalformedXML');
      }),
    ));

  const EXPIRY = '<Expiration><Days>1</Days></Expiration>';
  const TAG = '<Tag><Key>a</Key><Value>b</Value></Tag>';
  it.each([
    ['', 'InvalidRequest'],
    [`<Filter>logs/</Filter>${EXPIRY}`, 'MalformedXML'],
    [`logs/${EXPIRY}`, 'MalformedXML'],
    [`<Filter><Prefix>a</Prefix>${TAG}</Filter>${EXPIRY}`, 'MalformedXML'],
    [`<Prefix>a</Prefix><Filter/>${EXPIRY}`, 'MalformedXML'],
    [`<Filter><And>${TAG}${TAG}</And></Filter>${EXPIRY}`, 'InvalidTag'],
    ['<Expiration><Days>0</Days></Expiration>', 'InvalidArgument'],
    ['<Expiration><Days>1.5</Days></Expiration>', 'MalformedXML'],
    ['<Expiration><Days>1</Days><Date>2030-01-01</Date></Expiration>', 'MalformedXML'],
    ['<Expiration><Date>2030-01-01T00:00:01Z</Date></Expiration>', 'InvalidArgument'],
    ['<Expiration><Date>2030-02-30T00:00:00Z</Date></Expiration>', 'InvalidArgument'],
    [
      `<Filter>${TAG}</Filter><Expiration><ExpiredObjectDeleteMarker>true</ExpiredObjectDeleteMarker></Expiration>`,
      'InvalidRequest',
    ],
    [`${EXPIRY}<Transition><Days>1</Days><StorageClass>GLACIER</StorageClass></Transition>`, 'NotImplemented'],
  ])('refuse %s', (content, code) => {
    expect(outcomeOf(() => parse(`<Rule><Status>Enabled</Status>${content}</Rule>`))).toBe(code);
  });
});
