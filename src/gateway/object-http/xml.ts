/** XML for responses, which have only flat elements. */
import { NOT_IN_XML } from '../../base/index.ts';

export type Fields = Readonly<Record<string, string | number>>;

export function element(kind: string, values: Fields): string {
  const inner = Object.entries(values).map(([key, value]) => `<${key}>${escapeXml(String(value))}</${key}>`);
  return `<${kind}>${inner.join('')}</${kind}>`;
}

const ENTITIES: Readonly<Record<string, string>> = {
  '&': '&amp;',
  '<': '&lt;',
  '>': '&gt;',
  '"': '&quot;',
  "'": '&apos;',
  // Parsers normalize these characters unless they are references.
  '\t': '&#9;',
  '\n': '&#10;',
  '\r': '&#13;',
};

const SPECIAL = new RegExp(`[&<>"'\\t\\n\\r]|${NOT_IN_XML.source}`, 'gu');

/** Replaces forbidden characters with U+FFFD, so that one name does not make a whole listing unreadable. */
export function escapeXml(text: string): string {
  return text.replace(SPECIAL, (character) => ENTITIES[character] ?? '\ufffd');
}
