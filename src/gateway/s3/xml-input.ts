/** XML documents in requests. Text is never trimmed or converted: `007` and ` a ` are keys. */
import { abbreviate } from '../../base/index.ts';
import { readDocument, senderOf, withDocumentMemory } from './documents.ts';
import { S3Error } from './errors.ts';
import type { S3Request } from './request.ts';
import { parseTree, type XmlNode } from './xml-parser.ts';
import { parseInThread } from './xml-thread.ts';

/** The default limit for a document. */
const MAX_XML_BYTES = 64 << 10;
/** A longer document would block the event loop for tens of milliseconds. */
const MAX_INLINE_BYTES = 16 << 10;
/** The completion of 10,000 parts with checksums has 40,001 elements. */
const MAX_ELEMENTS = 50_000;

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
  const document = await readDocument(request, maxBytes);
  const { scheduler } = request.core;
  if (scheduler === undefined || document.byteLength <= MAX_INLINE_BYTES) return parseXml(document, root, maxElements);
  const sender = senderOf(request);
  return withDocumentMemory(request, maxBytes, () =>
    scheduler.runLong('document', sender, async () => {
      const json = await parseInThread({ document, maxElements });
      await scheduler.turns.next(sender);
      const element = rootOf(JSON.parse(json), root);
      await scheduler.turns.next(sender);
      return element;
    }),
  );
}

export function parseXml(document: Buffer, root: string, maxElements = MAX_ELEMENTS): XmlElement {
  return rootOf(parseTree(document, maxElements), root);
}

function rootOf(tree: XmlNode | string, root: string): XmlElement {
  if (typeof tree === 'string') throw malformed(tree);
  return elementOf(tree).only(root).required(root);
}

const elementOf = ([name, text, children]: XmlNode): XmlElement => new XmlElement(name, text, children.map(elementOf));

export const malformed = (message: string): S3Error => new S3Error('MalformedXML', message);
