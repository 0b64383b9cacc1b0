/** XML documents for responses. */
import type { HttpResponse } from '../object-http/exchange.ts';
import { escapeXml } from '../object-http/xml.ts';

type XmlValue = string | number | boolean | XmlTree | undefined;

/** Elements by name, in order. An array repeats its element, and `undefined` omits it. */
export interface XmlTree {
  readonly [name: string]: XmlValue | readonly XmlValue[];
}

export const DECLARATION = '<?xml version="1.0" encoding="UTF-8"?>\n';
const NAMESPACE = ' xmlns="http://s3.amazonaws.com/doc/2006-03-01/"';

/** A name may be followed by constant attributes. */
export function renderXml(tree: XmlTree): string {
  let xml = '';
  for (const tag in tree) {
    const value = tree[tag];
    const name = tag.split(' ', 1)[0];
    for (const each of Array.isArray(value) ? (value as readonly XmlValue[]) : [value as XmlValue])
      if (each !== undefined)
        xml += `<${tag}>${typeof each === 'object' ? renderXml(each) : escapeXml(String(each))}</${name}>`;
  }
  return xml;
}

/** A string is XML that has been rendered already. */
export function xmlResponse(root: string, content: XmlTree | string, headers: HttpResponse['headers'] = {}) {
  const inner = typeof content === 'string' ? content : renderXml(content);
  // Clients look for the element `Error` without a namespace.
  const body = `${DECLARATION}<${root}${root === 'Error' ? '' : NAMESPACE}>${inner}</${root}>`;
  return { status: 200, headers: { 'content-type': 'application/xml', ...headers }, body };
}

export const isoTime = (ms: number): string => new Date(ms).toISOString();

/** Listings have whole seconds, so that they agree with `Last-Modified`. */
export const isoSeconds = (ms: number): string => isoTime(Math.floor(ms / 1000) * 1000);
