/** The parsers of XML documents, URLs and tag headers. */
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { readDocument } from '../../../src/gateway/s3/documents.ts';
import { S3Error } from '../../../src/gateway/s3/errors.ts';
import { parseTagHeader } from '../../../src/gateway/s3/tags.ts';
import { parseTarget } from '../../../src/gateway/s3/target.ts';
import { parseXml } from '../../../src/gateway/s3/xml-input.ts';
import { renderXml } from '../../../src/gateway/s3/xml-output.ts';
import { ManifestMemory } from '../../../src/objects/data/manifest-memory.ts';

const parse = (xml: string | Buffer) => parseXml(Buffer.from(xml), 'A');
const tricky = fc.constantFrom('007', ' ', '\r\n', '&amp;', '<', ']]>', '%2F', '+', '/', '..', '\u{1f600}', 'true');
const text = fc.string({ unit: fc.oneof(tricky, fc.string({ unit: 'grapheme', minLength: 1, maxLength: 1 })) });

/** A parser either returns or refuses with an S3 error. */
function expectNoCrash(run: () => unknown): void {
  try {
    run();
  } catch (error) {
    expect(error).toBeInstanceOf(S3Error);
  }
}

describe('an XML document', () => {
  it('returns any text unchanged', () => {
    fc.assert(
      fc.property(fc.array(text), (keys) => {
        const parsed = parse(renderXml({ A: { Item: keys.map((Key) => ({ Key })) } }));
        expect(parsed.all('Item').map((item) => item.requiredText('Key'))).toEqual(keys);
      }),
    );
  });

  it('resolves references once, and none in CDATA', () => {
    const xml = '\ufeff<?xml version="1.0"?><s:A xmlns:s="x">&amp;lt;&#65;&#x1F600;<!-- c --><![CDATA[&amp;<]]></s:A>';
    expect(parse(xml).text).toBe('&lt;A\u{1f600}&amp;<');
  });

  it.each([
    ['a DTD', '<!DOCTYPE A [<!ENTITY a "b">]><A>&a;</A>', /DTD/],
    ['an unknown entity', '<A>&nbsp;</A>', /entity/],
    ['a zero byte', '<A>&#0;</A>', /reference/],
    ['half a surrogate pair', '<A>&#xD800;</A>', /reference/],
    ['invalid UTF-8', Buffer.from('<A>\xff</A>', 'latin1'), /UTF-8/],
    ['a truncated document', '<A><B>x</B>', /well-formed/],
    ['another root', '<B/>', /element B/],
    ['two roots', '<A/><A/>', /more than one|well-formed/],
    ['no content', '', /well-formed/],
    ['deep nesting', `${'<A>'.repeat(9)}${'</A>'.repeat(9)}`, /nested/i],
    ['too many elements', `<A>${'<B></B>'.repeat(50_000)}</A>`, /50000 elements/],
    ['a long tag', `<A a=">"${' b=""'.repeat(300)}/>`, /1024 characters/],
    ['too many attributes', `<A>${`<B${' b=""'.repeat(100)}/>`.repeat(501)}</A>`, /50000 attributes/],
    ['too many attributes in instructions', `${`<?p >${' b'.repeat(100)}?>`.repeat(501)}<A/>`, /50000 attributes/],
  ])('is refused with %s', (_, xml, message) => {
    expect(() => parse(xml)).toThrow(message);
  });

  it('is parsed or refused, whatever its fragments', () => {
    const fragment = fc.constantFrom(
      ...['<A>', '</A>', '<B/>', '<__proto__>', '</__proto__>', '<![CDATA[', ']]>', '<!--', '-->', '<?', '?>'],
      ...['&', '#', ';', '"', '<B a="', '>', '<', 'x'],
    );
    fc.assert(
      fc.property(fc.string({ unit: fragment }), (xml) => expectNoCrash(() => parse(`<A>${xml}</A>`))),
      { numRuns: 1000 },
    );
  });

  it('is refused at its size limit without being read to its end', async () => {
    let chunksRead = 0;
    async function* endless() {
      for (; ; chunksRead++) yield Buffer.alloc(10);
    }
    const core = { data: { manifests: new ManifestMemory() } };
    const read = (length: number | null) =>
      readDocument({ core, headers: {}, body: { length, chunks: endless() } } as never, 100);
    await expect(read(101)).rejects.toThrow('100 bytes');
    expect(chunksRead).toBe(0);
    await expect(read(null)).rejects.toThrow('100 bytes');
    expect(chunksRead).toBe(10);
  });
});

describe('a URL', () => {
  const target = (url: string, host = 'gateway') => parseTarget({ method: 'GET', url, headers: { host } }, 's3.test');

  it('is decoded exactly once, with the bucket in its path or its host', () => {
    fc.assert(
      fc.property(text, text, (key, value) => {
        const rest = `/${encodeURIComponent(key).replaceAll('%2F', '/')}?${new URLSearchParams({ prefix: value })}`;
        const expected = { bucket: 'a.b', key: key || null, query: new Map([['prefix', value]]) };
        expect(target(`/a.b${rest}`, 's3.test')).toMatchObject(expected);
        expect(target(rest, 'A.b.S3.test:8080')).toMatchObject(expected);
      }),
    );
  });

  it.each(['/b/%ff', '/b/%00', '/b/%', '//key', '*', '/b?versionId=1&versionId=2'])('%s is refused', (url) => {
    expect(() => target(url)).toThrow(S3Error);
  });
});

describe('a tag header', () => {
  it('returns any tag unchanged, or refuses it', () => {
    fc.assert(
      fc.property(text, text, (key, value) => {
        const header = `${encodeURIComponent(key)}=${encodeURIComponent(value)}`;
        if (key === '' || /[\r\ufffd]/.test(key + value)) expect(() => parseTagHeader(header)).toThrow(S3Error);
        else expect(parseTagHeader(header)).toEqual([{ key, value }]);
      }),
    );
  });
});
