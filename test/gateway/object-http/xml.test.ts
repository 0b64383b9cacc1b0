/** Names in XML listings and in the results of bulk deletes. */
import { expect, it } from 'vitest';
import { element } from '../../../src/gateway/object-http/xml.ts';

it.each([
  ['markup', `<&>"'`, '&lt;&amp;&gt;&quot;&apos;'],
  ['white space that parsers normalize', 'a\t\r\n b', 'a&#9;&#13;&#10; b'],
  ['characters that XML forbids', '\0\x01\x0b\x1f\ufffe\uffff\ud800', '\ufffd'.repeat(7)],
  ['all other characters', '\x7f\x85ö\ud7ff\ue000\ufffd🚀\u{10ffff}', '\x7f\x85ö\ud7ff\ue000\ufffd🚀\u{10ffff}'],
])('XML is well-formed with %s', (_, name, text) => {
  expect(element('object', { name })).toBe(`<object><name>${text}</name></object>`);
});
