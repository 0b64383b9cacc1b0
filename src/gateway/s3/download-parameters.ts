/**
 * The query of a download. Web pages, mailers and CDNs add parameters to the URL of an object, so a download ignores
 * every parameter that has no meaning in S3.
 */
import { SIGNED_PARAMETERS, V2_PARAMETERS } from './auth/signature-v2.ts';

/** The subresources of S3, implemented or not, and the options of a download. */
const S3_PARAMETERS = new Set([...SIGNED_PARAMETERS, 'annotation', 'intelligent-tiering', 'renameObject']);

/** Whether the parameter asks for something else than the content. `?location=paris` does not: it has a value. */
export const isSubresource = (name: string, value: string): boolean =>
  name === 'uploadId' || (value === '' && S3_PARAMETERS.has(name));

/** Whether the value of the parameter cannot change the response to a download. */
export const isForeignParameter = (name: string): boolean =>
  !S3_PARAMETERS.has(name) && !V2_PARAMETERS.includes(name) && !/^x-amz-/i.test(name);
