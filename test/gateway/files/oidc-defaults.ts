/** The defaults of `[files.oidc]`. */
export const OIDC_DEFAULTS = { clientAuthentication: 'auto', caFile: null, shareByAddress: false } as const;
