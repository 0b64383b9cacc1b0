/** PostObject: an upload from an HTML form. The fields have the credentials and all that a PUT has in its headers. */

import * as core from '../../../objects/index.ts';
import type { HttpResponse } from '../../object-http/exchange.ts';
import { authenticateForm } from '../auth/forms.ts';
import { openEmbeddedBody } from '../body/body.ts';
import { openContext, requireBucketName } from '../contexts.ts';
import { declaredMd5 } from '../documents.ts';
import { S3Error } from '../errors.ts';
import { expirationHeaders } from '../expiration.ts';
import { describeObject } from '../metadata.ts';
import { uploadHeaders, writeConditions } from '../objects.ts';
import { empty, headerOf, type Route, type S3Request } from '../request.ts';
import { requestedClass } from '../storage-classes.ts';
import { MAX_OBJECT_TAGS, parseTagging } from '../tags.ts';
import { refuseUnsupportedHeaders } from '../unsupported.ts';
import { parseXml } from '../xml-input.ts';
import { xmlResponse } from '../xml-output.ts';
import { type Form, readForm } from './form-data.ts';
import { ANY_SIZE, enforcePolicy, parsePolicy, withinRange } from './policy.ts';

type Fields = Form['fields'];

export const FORM_ROUTES: readonly Route[] = [
  {
    operation: 'PostObject',
    method: 'POST',
    level: 'bucket',
    action: null,
    reportsEncryption: true,
    handle: postObject,
  },
];

/** The headers of a PUT that have another name in a form. */
const RENAMED = new Map([
  ['acl', 'x-amz-acl'],
  ['x-amz-checksum-algorithm', 'x-amz-sdk-checksum-algorithm'],
]);

async function postObject(request: S3Request): Promise<HttpResponse> {
  const contentType = headerOf(request, 'content-type') ?? '';
  if (!/^multipart\/form-data\b/i.test(contentType))
    throw new S3Error('PreconditionFailed', 'A POST to a bucket must have the type multipart/form-data.');
  const form = await readForm(contentType, request.body.chunks, request.core.clock);
  try {
    return await upload(request, form);
  } finally {
    await form.close();
  }
}

async function upload(received: S3Request, form: Form): Promise<HttpResponse> {
  const fields = expandFields(form, received.bucket!);
  const key = fields.get('key');
  if (!key) throw new S3Error('InvalidArgument', 'The form needs a field named key before its file.');
  if (key.includes('\0') || !key.isWellFormed())
    throw new S3Error('InvalidArgument', 'The key must be UTF-8 without a zero byte.');
  const caller = await authenticateForm(form.fields, received, received.core);
  core.chargeTo(received.core, caller.identity?.account);
  const encodedPolicy = form.fields.get('policy');
  const policy = encodedPolicy === undefined ? null : parsePolicy(encodedPolicy);
  if (policy !== null) enforcePolicy(policy, fields, received.core.clock.wallMs());
  const headers = headersOf(fields);
  refuseUnsupportedHeaders({ headers, core: received.core }, 'upload');
  const request = { ...received, ...caller, key, headers: conditionHeaders(received.headers, headers) };
  const context = (await openContext(request, { action: 'write', permission: 's3:PutObject' })) as core.ObjectContext;
  const metadata = withTags(describeObject({ ...received, headers }), fields.get('tagging'));
  if (metadata.attributes?.isPublic) await requireBucketName(context);
  const classified = await requestedClass({ ...received, headers });
  const body = openEmbeddedBody(withinRange(form.file, policy ?? ANY_SIZE), headers);
  const committed = await core.putObject(context, {
    ...metadata,
    ...classified,
    conditions: writeConditions({ ...request, headers: { ...received.headers, ...headers } }, context),
    body: body.chunks,
    length: null,
    md5: declaredMd5({ headers }),
    checksum: () => body.checksum(),
  });
  const expiration = committed.lifecycle && (await expirationHeaders(context, committed.lifecycle));
  const { identity } = caller;
  return {
    ...successResponse(request, fields, { ...uploadHeaders(committed, body.checksum()), ...expiration }),
    user: identity && `${identity.account}:${identity.user}`,
    keyName: identity?.keyName,
  };
}

/** The policy applies to the fields after this expansion, and to the bucket in the URL. */
function expandFields({ fields, filename }: Form, bucket: string): Fields {
  if ((fields.get('bucket') ?? bucket) !== bucket)
    throw new S3Error('AccessDenied', 'The field bucket names another bucket than the URL.');
  const expanded = Array.from(fields, ([name, value]) => [name, value.split(/\$\{filename\}/).join(filename)] as const);
  return new Map([...expanded, ['bucket', bucket]]);
}

/** The HTTP headers of the request are not among them, because the policy does not cover those. */
function headersOf(fields: Fields): S3Request['headers'] {
  // Each character of a header value is one byte.
  return Object.fromEntries(
    Array.from(fields, ([name, value]) => [RENAMED.get(name) ?? name, Buffer.from(value).toString('latin1')]),
  );
}

/** A bucket policy must see the `x-amz-*` values that take effect, and the other headers as they were sent. */
function conditionHeaders(sent: S3Request['headers'], ofFields: S3Request['headers']): S3Request['headers'] {
  const isAmz = ([name]: [string, unknown]) => name.startsWith('x-amz-');
  const others = Object.entries(sent).filter((entry) => !isAmz(entry));
  return Object.fromEntries([...others, ...Object.entries(ofFields).filter(isAmz)]);
}

function withTags(metadata: core.Metadata, tagging: string | undefined): core.Metadata {
  const tags = tagging ? parseTagging(parseXml(Buffer.from(tagging), 'Tagging'), MAX_OBJECT_TAGS) : [];
  return tags.length === 0 ? metadata : { ...metadata, attributes: { ...metadata.attributes, tags } };
}

function successResponse(request: S3Request, fields: Fields, stored: HttpResponse['headers']): HttpResponse {
  const [bucket, key, etag] = [request.bucket!, request.key!, String(stored.etag)];
  const redirect = URL.parse(fields.get('success_action_redirect') ?? fields.get('redirect') ?? '');
  // S3 ignores a URL or a status that it cannot use.
  if (redirect?.protocol === 'http:' || redirect?.protocol === 'https:') {
    const added = Object.entries({ bucket, key, etag }).map(([name, value]) => `${name}=${encodeURIComponent(value)}`);
    redirect.search = [...(redirect.search === '' ? [] : [redirect.search]), ...added].join('&');
    return empty(303, { ...stored, location: redirect.href });
  }
  const location = `${request.origin}${request.rawPath.replace(/\/$/, '')}/${encodeURIComponent(key)}`;
  const headers = { ...stored, location };
  const status = fields.get('success_action_status');
  if (status !== '201') return empty(status === '200' ? 200 : 204, headers);
  const document = { Location: location, Bucket: bucket, Key: key, ETag: etag };
  return { ...xmlResponse('PostResponse', document, headers), status: 201 };
}
