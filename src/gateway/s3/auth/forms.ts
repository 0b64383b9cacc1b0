/** Finds the user who signed the policy of a POST form. */
import type { ObjectCore } from '../../../objects/index.ts';
import type { HttpRequest } from '../../object-http/exchange.ts';
import { accepted, type Caller, callerOf } from '../authenticate.ts';
import { S3Error } from '../errors.ts';
import { policySignatureV2 } from './signature-v2.ts';
import { ALGORITHM, policySignatureV4 } from './signature-v4.ts';
import type { Signature } from './signed-request.ts';

const V4_FIELDS = ['x-amz-algorithm', 'x-amz-credential', 'x-amz-signature'];
const V2_FIELDS = ['awsaccesskeyid', 'signature'];

/** `fields` has lower-case names. The caller must check the expiry and the conditions of the policy. */
export async function authenticateForm(
  fields: ReadonlyMap<string, string>,
  request: Pick<HttpRequest, 'headers'>,
  core: ObjectCore,
): Promise<Caller> {
  const signature = signatureOf(fields);
  const signer =
    signature && accepted(await core.authentication.identifySigner(signature.accessKey, signature.isSignedWith));
  return callerOf(signer, request);
}

/** Returns null for an anonymous form. */
function signatureOf(fields: ReadonlyMap<string, string>): Signature | null {
  const required = (name: string) => {
    const value = fields.get(name);
    if (value === undefined) throw new S3Error('InvalidArgument', `A signed form needs the field ${name}.`);
    return value;
  };
  if (V4_FIELDS.some((name) => fields.has(name))) {
    if (required('x-amz-algorithm') !== ALGORITHM)
      throw new S3Error('InvalidArgument', `The field x-amz-algorithm must be ${ALGORITHM}.`);
    const [credential, timestamp] = [required('x-amz-credential'), required('x-amz-date')];
    return policySignatureV4(base64Policy(required('policy')), credential, timestamp, required('x-amz-signature'));
  }
  if (!V2_FIELDS.some((name) => fields.has(name))) return null;
  return policySignatureV2(base64Policy(required('policy')), required('awsaccesskeyid'), required('signature'));
}

/** The text that a request signs is never base64, so its signature cannot pass for that of a policy. */
function base64Policy(policy: string): string {
  if (/^[A-Za-z0-9+/=\r\n]*$/.test(policy)) return policy;
  throw new S3Error('InvalidArgument', 'The field policy must be in base64.');
}
