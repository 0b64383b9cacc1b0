/** The headers that are stored with an object. They are stored with Swift's names, so both protocols see them. */

import * as core from '../../objects/index.ts';
import { type HttpResponse, headerText } from '../object-http/exchange.ts';
import { S3Error } from './errors.ts';
import { aclInHeaders, isPublicObject } from './grants.ts';
import { parseLockHeaders } from './lock-formats.ts';
import { headerOf, type S3Request } from './request.ts';
import { parseTagHeader } from './tags.ts';

const PREFIX = 'x-amz-meta-';
const STORED_PREFIX = 'x-object-meta-';
/** The names without their prefix, and the values. */
const MAX_USER_METADATA_BYTES = 2048;
/** With the standard headers. */
const MAX_METADATA_BYTES = 8192;

export const STANDARD_HEADERS = [
  'cache-control',
  'content-disposition',
  'content-encoding',
  'content-language',
  'expires',
];

type WithHeaders = Pick<S3Request, 'headers' | 'core'>;

/** Returns the metadata and the attributes that a request gives its new object. */
export function describeObject(request: WithHeaders): core.Metadata {
  const attributes = attributesOf(request);
  return { ...parseMetadata(request), deleteAt: null, ...(Object.keys(attributes).length > 0 && { attributes }) };
}

export function attributesOf(request: WithHeaders): core.ObjectAttributes {
  const tagging = headerOf(request, 'x-amz-tagging');
  return {
    ...(tagging && { tags: parseTagHeader(headerText(tagging)) }),
    ...parseLockHeaders(request),
    ...(isPublicObject(aclInHeaders(request)) && { isPublic: true }),
  };
}

export function parseMetadata(request: WithHeaders): Pick<core.Metadata, 'headers' | 'contentType'> {
  const headers: Record<string, string> = {};
  const contentType = checkValue('content-type', headerOf(request, 'content-type') || 'binary/octet-stream');
  let [userBytes, otherBytes] = [0, contentType.length];
  for (const name in request.headers) {
    const isUserMetadata = name.startsWith(PREFIX);
    if (!isUserMetadata && !STANDARD_HEADERS.includes(name)) continue;
    const value = checkValue(name, headerOf(request, name) ?? '');
    if (isUserMetadata) {
      headers[STORED_PREFIX + checkName(name.slice(PREFIX.length))] = value || core.EMPTY_VALUE;
      userBytes += name.length - PREFIX.length + value.length;
    } else {
      headers[name] = name === 'content-encoding' ? withoutFraming(value) : value;
      otherBytes += value.length;
    }
  }
  if (userBytes > MAX_USER_METADATA_BYTES || userBytes + otherBytes > MAX_METADATA_BYTES)
    throw new S3Error(
      'MetadataTooLarge',
      `User metadata must not exceed ${MAX_USER_METADATA_BYTES} bytes, and all metadata ${MAX_METADATA_BYTES} bytes.`,
    );
  return { headers, contentType };
}

export function metadataHeaders(stored: core.Headers): HttpResponse['headers'] {
  const headers: Record<string, string> = {};
  for (const name in stored) {
    if (name.startsWith(STORED_PREFIX)) headers[PREFIX + name.slice(STORED_PREFIX.length)] = stored[name]!;
    else if (STANDARD_HEADERS.includes(name)) headers[name] = stored[name]!;
  }
  return headers;
}

/** `aws-chunked` describes the request, and not the object. */
function withoutFraming(encodings: string): string {
  const others = encodings.split(',').filter((encoding) => encoding.trim().toLowerCase() !== 'aws-chunked');
  return others.join(',').trim();
}

/** A name or a value from a query or a form has not passed the HTTP parser. */
function checkName(name: string): string {
  if (!/^[\w!#$%&'*+.^`|~-]+$/.test(name))
    throw new S3Error('InvalidArgument', 'A metadata name must be a valid HTTP header name.');
  return name;
}

export function checkValue(name: string, value: string): string {
  if (/[^\t\x20-\x7e\x80-\xff]/.test(value))
    throw new S3Error('InvalidArgument', `The value of ${name} must not have control characters.`);
  return value;
}
