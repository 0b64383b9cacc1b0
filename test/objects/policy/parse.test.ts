import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { ConditionKey } from '../../../src/objects/policy/conditions.ts';
import { InvalidPolicy, POLICY_LIMITS, parseDocument } from '../../../src/objects/policy/document.ts';
import { parsePolicy } from '../../../src/objects/policy/parse.ts';
import { hasStatement, isPublicPolicy } from '../../../src/objects/policy/policy.ts';
import { compileWildcards } from '../../../src/objects/policy/wildcards.ts';

const RUNS = { numRuns: 500 };
const STATEMENT = { Effect: 'Allow', Principal: '*', Action: 's3:GetObject', Resource: 'arn:aws:s3:::box/*' };
const policyWith = (fields: object) => JSON.stringify({ Statement: { ...STATEMENT, ...fields } });

describe('wildcards', () => {
  function matchesSlowly([head, ...pattern]: string[], text: string[]): boolean {
    if (head === undefined) return text.length === 0;
    if (head === '*') return [...text, ''].some((_, skipped) => matchesSlowly(pattern, text.slice(skipped)));
    return text.length > 0 && (head === '?' || head === text[0]) && matchesSlowly(pattern, text.slice(1));
  }

  it('agree with an exhaustive search', () => {
    const characters = (...more: string[]) =>
      fc.array(fc.constantFrom('a', 'a', '.', '\n', '😀', ...more), { maxLength: 6 });
    const property = fc.property(characters('*', '*', '?', '?'), characters(), (pattern, text) => {
      expect(compileWildcards(pattern.join(''))(text.join(''))).toBe(matchesSlowly(pattern, text));
    });
    fc.assert(property, { ...RUNS, numRuns: 5000 });
  });

  it('do not backtrack', () => {
    expect(compileWildcards(`${'*a?'.repeat(300)}*b`)('a'.repeat(1024))).toBe(false);
  });
});

describe('the policy parser', () => {
  it.each([
    ['NotPrincipal', { NotPrincipal: '*' }],
    ['NotAction', { NotAction: 's3:PutObject' }],
    ['NotResource', { NotResource: '*' }],
    ['__proto__', { ['__proto__']: {} }],
    ['Effect', { Effect: 'allow' }],
    ['Principal', { Principal: undefined }],
    ['Service', { Principal: { Service: 'logging' } }],
    ['role/admin', { Principal: { AWS: 'arn:aws:iam::demo:role/admin' } }],
    ['user/*', { Principal: { AWS: 'arn:aws:iam::demo:user/*' } }],
    ['s3:GetObjects', { Action: ['s3:GetObject', 's3:GetObjects'] }],
    ['ec2:*', { Action: 'ec2:*' }],
    ['Action', { Action: [] }],
    ['boxes', { Resource: 'arn:aws:s3:::boxes/*' }],
    ['box/*', { Resource: 'box/*' }],
    ['variable', { Resource: `arn:aws:s3:::box/$${'{aws:username}'}/*` }],
    ['DateLessThan', { Condition: { DateLessThan: { 'aws:Referer': '2030' } } }],
    ['ForAnyValue', { Condition: { 'ForAnyValue:StringLike': { 's3:prefix': 'a' } } }],
    ['aws:SourceVpc', { Condition: { StringEquals: { 'aws:SourceVpc': 'a' } } }],
    ['aws:SourceIp', { Condition: { StringEquals: { 'aws:SourceIp': '192.0.2.1' } } }],
    ['192.0.2.0/33', { Condition: { IpAddress: { 'aws:SourceIp': '192.0.2.0/33' } } }],
    ['192.0.2.0/', { Condition: { IpAddress: { 'aws:SourceIp': '192.0.2.0/' } } }],
    ['true or false', { Condition: { Bool: { 'aws:SecureTransport': 'no' } } }],
    ['empty', { Condition: { Bool: {} } }],
    ['with ?', { Resource: Array(2).fill(`arn:aws:s3:::box/${'?'.repeat(POLICY_LIMITS.gapPatternLength / 2)}`) }],
    ['bytes', { Sid: 'a'.repeat(POLICY_LIMITS.bytes) }],
    ['levels', { Sid: [[[[[]]]]] }],
    ['Unicode', { Sid: '\ud800' }],
  ])('refuses and names %s', (element, fields) => {
    expect(() => parsePolicy(policyWith(fields), 'box')).toThrow(InvalidPolicy);
    expect(() => parsePolicy(policyWith(fields), 'box')).toThrow(element);
  });

  it('limits the statements', () => {
    const withCount = (count: number) => JSON.stringify({ Statement: Array(count).fill(STATEMENT) });
    expect(parsePolicy(withCount(100)).statements).toHaveLength(100);
    expect(() => parsePolicy(withCount(101))).toThrow('100 statements');
  });

  it('refuses a repeated key in any spelling, and reads other JSON as it is', () => {
    expect(() => parsePolicy(policyWith({}).replace('"Effect"', '"\\u0045ffect":"Deny","Effect"'))).toThrow('repeats');
    const property = fc.property(fc.string(), fc.jsonValue({ maxDepth: 3 }), (key, value) => {
      const member = `${JSON.stringify(key)}: ${JSON.stringify(value)}`;
      expect(parseDocument(`[{${member}},{${member}}]`)).toEqual(JSON.parse(`[{${member}},{${member}}]`));
      expect(() => parseDocument(`{${member},${member}}`)).toThrow('repeats');
    });
    fc.assert(property, RUNS);
  });

  it('fails only with InvalidPolicy', () => {
    const valid = policyWith({ Condition: { IpAddress: { 'aws:SourceIp': ['2001:db8::/32', '192.0.2.0/24'] } } });
    const spliced = fc
      .tuple(fc.nat(valid.length), fc.nat(3), fc.string({ maxLength: 2 }))
      .map(([at, removed, added]) => valid.slice(0, at) + added + valid.slice(at + removed));
    const element = fc.constantFrom('Principal', 'Action', 'Resource', 'Condition', 'Effect', 'Sid');
    const replaced = fc.tuple(element, fc.jsonValue()).map(([name, value]) => policyWith({ [name]: value }));
    const property = fc.property(fc.oneof(spliced, replaced), (text) => {
      try {
        parsePolicy(text, 'box');
      } catch (error) {
        expect(error).toBeInstanceOf(InvalidPolicy);
      }
    });
    fc.assert(property, { ...RUNS, numRuns: 2000 });
  });
});

describe('a condition', () => {
  it.each<[string, ConditionKey, unknown, met: (string | undefined)[], unmet: (string | undefined)[]]>([
    ['StringEquals', 's3:prefix', ['', 'a*'], ['', 'a*'], ['ab', 'A*', undefined]],
    ['StringNotEquals', 's3:prefix', ['a', 'b'], ['c', undefined], ['a', 'b']],
    ['StringEqualsIgnoreCase', 'aws:UserAgent', 'Curl', ['cURL'], ['wget', undefined]],
    ['StringNotEqualsIgnoreCase', 'aws:UserAgent', 'Curl', ['wget', undefined], ['cURL']],
    ['StringLike', 's3:prefix', 'a/*', ['a/', 'a/b'], ['a', undefined]],
    ['StringNotLike', 's3:prefix', 'a/*', ['a', undefined], ['a/b']],
    ['StringLikeIfExists', 'aws:Referer', 'a*', ['ab', undefined], ['b']],
    ['IpAddress', 'aws:SourceIp', '192.0.2.0/24', ['192.0.2.9', '::ffff:192.0.2.9'], ['192.0.3.9', '', undefined]],
    ['IpAddress', 'aws:SourceIp', '::/0', ['2001:db8::1'], ['192.0.2.9', '::ffff:192.0.2.9']],
    ['NotIpAddress', 'aws:SourceIp', ['192.0.2.1', '::1'], ['192.0.2.2', undefined], ['192.0.2.1', '::1', 'junk']],
    ['Bool', 'aws:SecureTransport', false, ['false'], ['true', undefined]],
    ['Null', 's3:x-amz-acl', 'true', [undefined], ['private']],
  ])('%s on %s with %j', (operator, key, given, met, unmet) => {
    const policy = parsePolicy(policyWith({ Condition: { [operator]: { [key.toUpperCase()]: given } } }));
    const request = { principals: [], permission: 's3:GetObject', container: 'box', name: 'a' } as const;
    const isMet = (value: string | undefined) =>
      hasStatement(policy, 'Allow', { ...request, values: (asked) => (asked === key ? value : undefined) });
    expect([...met, ...unmet].map(isMet)).toEqual([...met.map(() => true), ...unmet.map(() => false)]);
  });

  it.each([
    ['IpAddress', '10.0.0.0/8', false],
    ['IpAddress', ['10.0.0.0/8', '0.0.0.0/1'], true],
    ['NotIpAddress', '10.0.0.0/8', true],
  ])('%s %j leaves a policy public: %s', (operator, ranges, isPublic) => {
    const text = policyWith({ Condition: { [operator]: { 'aws:SourceIp': ranges } } });
    expect(isPublicPolicy(parsePolicy(text))).toBe(isPublic);
  });
});
