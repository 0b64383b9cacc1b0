/** Parses XML into plain arrays, which can pass between threads. */
import { isUtf8 } from 'node:buffer';
import { XMLParser, XMLValidator } from 'fast-xml-parser';
import { abbreviate } from '../../base/index.ts';

const MAX_DEPTH = 8;
/** The value of an attribute counts as one character. */
const MAX_TAG_LENGTH = 1024;
const QUOTED = `"[^<"]*"|'[^<']*'`;
/** A comment, a CDATA section, a processing instruction or a tag. Only `<` matches if that is broken or too long. */
const MARKUP = new RegExp(
  [
    '<!--.*?-->',
    String.raw`<!\[CDATA\[.*?]]>`,
    String.raw`<\?((?:[^<"']|${QUOTED}){0,${MAX_TAG_LENGTH}}?)\?>`,
    `<(?![!?])((?:[^<>"']|${QUOTED}){0,${MAX_TAG_LENGTH}}?)/?>`,
    '<',
  ].join('|'),
  'gs',
);
/** Also matches the name of the element. */
const ATTRIBUTE = new RegExp(String.raw`[^\s=]+\s*(?:=\s*(?:${QUOTED}))?`, 'g');

/** SDKs of 2021 name a root element after its type in the API model. */
const ROOT_ALIASES = new Map([
  ['BucketLifecycleConfiguration', 'LifecycleConfiguration'],
  ['CompletedMultipartUpload', 'CompleteMultipartUpload'],
  ['ObjectLockLegalHold', 'LegalHold'],
  ['ObjectLockRetention', 'Retention'],
]);
/** The attributes that serializers add, and that carry no data of the request. */
const NEUTRAL_ATTRIBUTE = /^_?xmlns(:|$)|^xml:(space|lang)$|:(type|schemaLocation|noNamespaceSchemaLocation)$/;

export type XmlNode = readonly [name: string, text: string, children: readonly XmlNode[]];

class InvalidXml extends Error {}

const TEXT = '#text';
const CDATA = '#cdata';
const ATTRIBUTES = ':@';
type ParsedNode = Readonly<Record<string, readonly ParsedNode[] | string>>;

const parser = new XMLParser({
  preserveOrder: true,
  trimValues: false,
  parseTagValue: false,
  processEntities: false,
  ignoreAttributes: false,
  attributeNamePrefix: '@',
  ignoreDeclaration: true,
  ignorePiTags: true,
  cdataPropName: CDATA,
  maxNestedTags: MAX_DEPTH,
});

/** Returns a node whose children are the root elements, or the reason why the document is malformed. */
export function parseTree(document: Buffer, maxElements: number): XmlNode | string {
  try {
    return treeOf(document, maxElements);
  } catch (error) {
    if (error instanceof InvalidXml) return error.message;
    throw error;
  }
}

function treeOf(document: Buffer, maxElements: number): XmlNode {
  if (!isUtf8(document)) throw new InvalidXml('The document must be UTF-8.');
  const xml = document.toString().replace(/^\ufeff/, '');
  if (/<!(?!--|\[CDATA\[)/.test(xml)) throw new InvalidXml('The document must not have a DTD.');
  if (xml.split('<', 2 * maxElements + 1).length > 2 * maxElements)
    throw new InvalidXml(`The document must not have more than ${maxElements} elements.`);
  limitAttributes(xml, maxElements);
  return elementOf('The document', parseNodes(xml), 0);
}

/** An attribute costs the parser about as much as an element, also in a processing instruction. */
function limitAttributes(xml: string, maxAttributes: number): void {
  let count = 0;
  for (const [markup, instruction, tag] of xml.matchAll(MARKUP)) {
    if (markup === '<')
      throw new InvalidXml(`The XML is not well-formed, or has a tag of more than ${MAX_TAG_LENGTH} characters.`);
    count += ((instruction ?? tag)?.match(ATTRIBUTE)?.length ?? 1) - 1;
    if (count > maxAttributes)
      throw new InvalidXml(`The document must not have more than ${maxAttributes} attributes.`);
  }
}

function parseNodes(xml: string): readonly ParsedNode[] {
  const validation = XMLValidator.validate(xml);
  if (validation !== true)
    throw new InvalidXml(
      `The XML is not well-formed in line ${validation.err.line}: ${abbreviate(validation.err.msg, 200)}`,
    );
  try {
    return parser.parse(xml) as readonly ParsedNode[];
  } catch (error) {
    throw new InvalidXml(`The XML cannot be parsed: ${abbreviate((error as Error).message, 200)}`);
  }
}

function elementOf(name: string, nodes: readonly ParsedNode[], depth: number): XmlNode {
  if (depth > MAX_DEPTH) throw new InvalidXml(`Elements must not be nested more than ${MAX_DEPTH} deep.`);
  let text = '';
  const children: XmlNode[] = [];
  for (const node of nodes)
    for (const [tag, content] of Object.entries(node)) {
      if (typeof content === 'string') text += resolveReferences(content);
      else if (tag === CDATA) text += content[0]?.[TEXT] ?? '';
      else if (tag !== ATTRIBUTES) {
        const local = tag.slice(tag.indexOf(':') + 1);
        checkAttributes(local, node);
        children.push(elementOf(depth === 0 ? (ROOT_ALIASES.get(local) ?? local) : local, content, depth + 1));
      }
    }
  return [name, text, children];
}

/** Without its attribute, `<Filter Prefix="tmp/"/>` would select every object. A grantee's only repeats its content. */
function checkAttributes(element: string, node: ParsedNode): void {
  if (node[ATTRIBUTES] === undefined || element === 'Grantee') return;
  const name = Object.keys(node[ATTRIBUTES])
    .map((key) => key.slice(1))
    .find((each) => !NEUTRAL_ATTRIBUTE.test(each));
  if (name !== undefined)
    throw new InvalidXml(
      `${abbreviate(element, 64)} must not have the attribute ${abbreviate(name, 64)}. Use an element.`,
    );
}

const ENTITIES = new Map(Object.entries({ amp: '&', lt: '<', gt: '>', quot: '"', apos: "'" }));

/** Control characters are accepted, because SDKs send them for keys that have one. */
function resolveReferences(text: string): string {
  if (text.includes('\0')) throw new InvalidXml('The document must not have a zero byte.');
  return text.replace(/&(?:#(\d{1,7});|#x([0-9a-fA-F]{1,6});|(\w{1,4});)?/g, (_, decimal, hex, name) => {
    const entity = ENTITIES.get(name);
    if (entity !== undefined) return entity;
    const code = decimal === undefined ? Number.parseInt(hex, 16) : Number(decimal);
    if (!(code > 0 && code <= 0x10ffff) || (code >= 0xd800 && code <= 0xdfff))
      throw new InvalidXml('The document has an invalid character reference or an unknown entity.');
    return String.fromCodePoint(code);
  });
}
