/**
 * Returns why a URL is refused as a path, or undefined if the text is not a URL. A file system
 * would take `s3://bucket/x` for the local folder `s3:`. The message shows only the scheme, because
 * a URL may hold a password.
 */
export function urlProblem(path: string): string | undefined {
  const [scheme] = /^\s*[a-z][a-z\d+.-]+:\/\//i.exec(path) ?? [];
  if (scheme === undefined) return undefined;
  const problem = `${scheme.trim()}… is a URL, and a path on this machine is needed`;
  return /file:/i.test(scheme) ? `${problem}: leave out file://` : problem;
}
