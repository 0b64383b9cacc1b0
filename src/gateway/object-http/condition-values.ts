/** The values of a request that the conditions of a bucket policy can test, in every protocol. */
import type { ConditionValues } from '../../objects/index.ts';
import { firstHeader, type HttpRequest, headerText } from './exchange.ts';

export type ClientRequest = Pick<HttpRequest, 'headers' | 'address' | 'isAddressUnknown' | 'isSecure'>;

interface Parameters {
  get(name: string): string | null | undefined;
}

/** Returns the empty text if the client's address is unknown. */
export const knownAddressOf = ({ address = '', isAddressUnknown }: ClientRequest): string =>
  isAddressUnknown ? '' : address;

/** The core tests a listing again with the prefix that it really uses. */
export function conditionValuesOf(request: ClientRequest, query?: Parameters): ConditionValues {
  const { headers, isSecure } = request;
  return (key) => {
    if (key === 'aws:SourceIp') return knownAddressOf(request);
    if (key === 'aws:SecureTransport') return String(isSecure === true);
    // Only an S3 copy has a source. Any other request would meet the condition with a header that it ignores.
    if (key === 's3:x-amz-copy-source') return undefined;
    const name = key.slice(key.indexOf(':') + 1);
    if (key === 's3:prefix' || key === 's3:delimiter') return query?.get(name) ?? undefined;
    const value = firstHeader(headers, key === 'aws:UserAgent' ? 'user-agent' : name.toLowerCase());
    return value && headerText(value);
  };
}
