import type { Site } from '../site.ts';
import type { Kind, Step } from '../steps.ts';
import type { View } from '../view.ts';

/** Performs the operations that a client has, with its default options. Every question is answered with no. */
export type Client = { readonly [K in Kind]?: (step: Step<K>, site: Site, view: View) => Promise<unknown> };
