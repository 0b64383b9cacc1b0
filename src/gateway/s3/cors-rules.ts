/** The XML form and the stored form of a bucket's CORS rules. */
import { abbreviate } from '../../base/index.ts';
import { decodeRules, encodeRules, isCount, isText, listOf, shape } from '../../objects/index.ts';
import type { CorsRule } from '../object-http/cors.ts';
import { S3Error } from './errors.ts';
import { malformed, type XmlElement } from './xml-input.ts';
import type { XmlTree } from './xml-output.ts';

const MAX_RULES = 100;
const MAX_ID_LENGTH = 255;
const METHODS = ['GET', 'PUT', 'HEAD', 'POST', 'DELETE'];

interface BucketCorsRule extends CorsRule {
  readonly id?: string;
}

export function parseCors(configuration: XmlElement): BucketCorsRule[] {
  const rules = configuration.only('CORSRule').children;
  if (rules.length === 0 || rules.length > MAX_RULES)
    throw malformed(`A CORS configuration must have 1 to ${MAX_RULES} rules.`);
  return rules.map(parseRule);
}

function parseRule(rule: XmlElement): BucketCorsRule {
  rule.only('ID', 'AllowedOrigin', 'AllowedMethod', 'AllowedHeader', 'ExposeHeader', 'MaxAgeSeconds');
  const valuesOf = (name: string, isValid: (value: string) => boolean, expected: string) =>
    rule.all(name).map((element) => {
      const value = element.only().text.trim();
      if (isValid(value)) return value;
      throw new S3Error('InvalidRequest', `${name} must be ${expected}, but is "${abbreviate(value, 100)}".`);
    });
  const [id, maxAge] = [rule.textOf('ID'), rule.textOf('MaxAgeSeconds')?.trim()];
  if (id !== undefined && id.length > MAX_ID_LENGTH)
    throw new S3Error('InvalidArgument', `The ID of a rule must not exceed ${MAX_ID_LENGTH} characters.`);
  if (maxAge !== undefined && !/^\d{1,10}$/.test(maxAge)) throw malformed('MaxAgeSeconds must be a number.');
  const parsed = {
    ...(id !== undefined && { id }),
    origins: valuesOf('AllowedOrigin', isPattern, 'ASCII text with at most one *'),
    methods: valuesOf('AllowedMethod', (method) => METHODS.includes(method), `one of ${METHODS.join(', ')}`),
    headers: valuesOf('AllowedHeader', isPattern, 'a header name with at most one *'),
    exposedHeaders: valuesOf('ExposeHeader', (name) => /^[\w!#$%&'*+.^`|~-]+$/.test(name), 'a header name'),
    ...(maxAge !== undefined && { maxAgeSeconds: Number(maxAge) }),
  };
  if (parsed.origins.length === 0 || parsed.methods.length === 0)
    throw malformed('A rule must have an AllowedOrigin and an AllowedMethod.');
  return parsed;
}

const isPattern = (text: string) => /^[!-~]+$/.test(text) && text.indexOf('*') === text.lastIndexOf('*');

export const renderCors = (rules: readonly BucketCorsRule[]): XmlTree => ({
  CORSRule: rules.map(({ id, origins, methods, headers, exposedHeaders, maxAgeSeconds }) => ({
    ID: id,
    AllowedHeader: headers,
    AllowedMethod: methods,
    AllowedOrigin: origins,
    ExposeHeader: exposedHeaders,
    MaxAgeSeconds: maxAgeSeconds,
  })),
});

const TEXTS = listOf(isText);
const LISTS = { origins: TEXTS, methods: TEXTS, headers: TEXTS, exposedHeaders: TEXTS };
const isRule = shape({ ...LISTS, id: isText, maxAgeSeconds: isCount }, ...Object.keys(LISTS));

export const encodeCors = encodeRules<BucketCorsRule>;
export const decodeCors = (text: string) => decodeRules<BucketCorsRule>('CORS', text, isRule);
