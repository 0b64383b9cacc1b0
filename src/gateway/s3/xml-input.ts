/** XML documents in requests. Text is never trimmed or converted: `007` and ` a ` are keys. */
import { isUtf8 } from 'node:buffer';
import { XMLParser, XMLValidator } from 'fast-xml-parser';
import { abbreviate } from '../../base/index.ts';
import { readDocument } from './documents.ts';
import { S3Error } from './errors.ts';
import type { S3Request } from './request.ts';

/** The default limit for a document. */
const MAX_XML_BYTES = 64 << 10;
const MAX_DEPTH = 8;
/** Parsing blocks the event loop. The completion of 10,000 parts with checksums has 40,001 elements. */
const MAX_ELEMENTS = 50_000;

/** SDKs of 2021 name a root element after its type in the API model. */
const ROOT_ALIASES = new Map([
  ['BucketLifecycleConfiguration', 'LifecycleConfiguration'],
  ['CompletedMultipartUpload', 'CompleteMultipartUpload'],
  ['ObjectLockLegalHold', 'LegalHold'],
  ['ObjectLockRetention', 'Retention'],
]);
/** The attributes that serializers add, and that carry no data of the request. */
const NEUTRAL_ATTRIBUTE = /^_?xmlns(:|$)|^xml:(space|lang)$|:(type|schemaLocation|noNamespaceSchemaLocation)$/;

export class XmlElement {
  /** Without a namespace prefix. */
  readonly name: string;
  readonly text: string;
  readonly children: readonly XmlElement[];

  constructor(name: string, text: string, children: readonly XmlElement[]) {
    this.name = name;
    this.text = text;
    this.children = children;
  }

  all(name: string): XmlElement[] {
    return this.children.filter((child) => child.name === name);
  }

  /** Fails if the element is repeated. */
  optional(name: string): XmlElement | undefined {
    const [first, second] = this.all(name);
    if (second !== undefined) throw malformed(`${this.name} must not have more than one ${name}.`);
    return first;
  }

  required(name: string): XmlElement {
    const child = this.optional(name);
    if (child === undefined) throw malformed(`${this.name} must have the element ${name}.`);
    return child;
  }

  /** Returns the text of a child, which must not have elements. */
  textOf(name: string): string | undefined {
    return this.optional(name)?.only().text;
  }

  requiredText(name: string): string {
    return this.required(name).only().text;
  }

  /** Fails if the element has other children, or text in their place: ignoring either would change the request. */
  only(...names: readonly string[]): this {
    const other = this.children.find((child) => !names.includes(child.name));
    if (other !== undefined) throw malformed(`${this.name} must not have the element ${abbreviate(other.name, 64)}.`);
    if (names.length > 0 && this.text.trim() !== '') throw malformed(`${this.name} must have elements, and no text.`);
    return this;
  }
}

/** Reads the body of a request, which must be a document with this root element. */
export async function readXml(
  request: S3Request,
  root: string,
  maxBytes = MAX_XML_BYTES,
  maxElements = MAX_ELEMENTS,
): Promise<XmlElement> {
  return parseXml(await readDocument(request, maxBytes), root, maxElements);
}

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

export function parseXml(document: Buffer, root: string, maxElements = MAX_ELEMENTS): XmlElement {
  if (!isUtf8(document)) throw malformed('The document must be UTF-8.');
  const xml = document.toString().replace(/^\ufeff/, '');
  if (/<!(?!--|\[CDATA\[)/.test(xml)) throw malformed('The document must not have a DTD.');
  if (xml.split('<', 2 * maxElements + 1).length > 2 * maxElements)
    throw malformed(`The document must not have more than ${maxElements} elements.`);
  return elementOf('The document', parseNodes(xml), 0).only(root).required(root);
}

function parseNodes(xml: string): readonly ParsedNode[] {
  const validation = XMLValidator.validate(xml);
  if (validation !== true)
    throw malformed(
      `The XML is not well-formed in line ${validation.err.line}: ${abbreviate(validation.err.msg, 200)}`,
    );
  try {
    return parser.parse(xml) as readonly ParsedNode[];
  } catch (error) {
    throw malformed(`The XML cannot be parsed: ${abbreviate((error as Error).message, 200)}`);
  }
}

function elementOf(name: string, nodes: readonly ParsedNode[], depth: number): XmlElement {
  if (depth > MAX_DEPTH) throw malformed(`Elements must not be nested more than ${MAX_DEPTH} deep.`);
  let text = '';
  const children: XmlElement[] = [];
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
  return new XmlElement(name, text, children);
}

/** Without its attribute, `<Filter Prefix="tmp/"/>` would select every object. A grantee's only repeats its content. */
function checkAttributes(element: string, node: ParsedNode): void {
  if (node[ATTRIBUTES] === undefined || element === 'Grantee') return;
  const name = Object.keys(node[ATTRIBUTES])
    .map((key) => key.slice(1))
    .find((each) => !NEUTRAL_ATTRIBUTE.test(each));
  if (name !== undefined)
    throw malformed(`${abbreviate(element, 64)} must not have the attribute ${abbreviate(name, 64)}. Use an element.`);
}

const ENTITIES = new Map(Object.entries({ amp: '&', lt: '<', gt: '>', quot: '"', apos: "'" }));

/** Control characters are accepted, because SDKs send them for keys that have one. */
function resolveReferences(text: string): string {
  if (text.includes('\0')) throw malformed('The document must not have a zero byte.');
  return text.replace(/&(?:#(\d{1,7});|#x([0-9a-fA-F]{1,6});|(\w{1,4});)?/g, (_, decimal, hex, name) => {
    const entity = ENTITIES.get(name);
    if (entity !== undefined) return entity;
    const code = decimal === undefined ? Number.parseInt(hex, 16) : Number(decimal);
    if (!(code > 0 && code <= 0x10ffff) || (code >= 0xd800 && code <= 0xdfff))
      throw malformed('The document has an invalid character reference or an unknown entity.');
    return String.fromCodePoint(code);
  });
}

export const malformed = (message: string): S3Error => new S3Error('MalformedXML', message);
