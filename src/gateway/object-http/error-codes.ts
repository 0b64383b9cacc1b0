/** The machine-readable cause of an error response. It is a header, because Swift's clients match some bodies. */
import type { HttpResponse } from './exchange.ts';

export const ERROR_CODE = 'x-error-code';

/** For responses that name no more specific cause. */
const CODES_BY_STATUS: Readonly<Record<number, string>> = {
  401: 'unauthenticated',
  403: 'forbidden',
  404: 'not-found',
  405: 'not-allowed',
  406: 'not-acceptable',
  409: 'conflict',
  412: 'unmet',
  413: 'too-large',
  416: 'bad-range',
  429: 'rate-limited',
  500: 'internal',
  501: 'not-implemented',
  503: 'unavailable',
  507: 'no-space',
};

export const codeOfStatus = (status: number): string => CODES_BY_STATUS[status] ?? 'invalid-argument';

export function withCode(code: string, response: HttpResponse): HttpResponse {
  return { ...response, headers: { ...response.headers, [ERROR_CODE]: code } };
}
