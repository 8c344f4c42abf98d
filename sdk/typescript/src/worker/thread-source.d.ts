/** thread.ts with all that it imports, from embed.mjs. A bundler would leave a separate file behind. */
export const source: string;
