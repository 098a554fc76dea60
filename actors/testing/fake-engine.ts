/** The images of a registry and of a Docker engine, for tests in memory. */
import { createHash } from 'node:crypto';
import {
  getImageReference,
  getRepository,
  type ImageDeclarations,
  type ImageRequest,
  type ImageResult,
  type ResolvedImage,
} from '#protocol/services/spec/images.ts';

export class FakeRegistry {
  /** If set, every pull fails with it. */
  error: string | undefined;
  private readonly images = new Map<string, ResolvedImage>();
  private builds = 0;

  /** Returns an image that is newer than all earlier ones. */
  createImage(declarations: ImageDeclarations): ResolvedImage {
    const hash = createHash('sha256')
      .update(String(++this.builds))
      .digest('hex');
    return { id: `sha256:${hash}`, createdAtMs: this.builds, declarations };
  }

  /** Moves the tag to a new image, and returns its digest. */
  push(tag: string, declarations: ImageDeclarations = {}): string {
    const created = this.createImage(declarations);
    const image = { ...created, digest: `${getRepository(tag)}@${created.id}` };
    this.images.set(tag, image).set(image.digest, image);
    return image.digest;
  }

  /** A tag that nobody has pushed names an image without declarations. */
  pull(name: string): ImageResult {
    if (this.error !== undefined) return { error: this.error };
    return { image: this.images.get(name) ?? this.images.get(this.push(name)) };
  }
}

export class FakeEngine {
  /** By tag and by reference. */
  readonly images = new Map<string, ResolvedImage>();
  registry = new FakeRegistry();
  /** While set, no pull ends. */
  isSlow = false;

  /** Moves the tag to a new local image, and returns its id. */
  build(tag: string, declarations: ImageDeclarations = {}): string {
    const image = this.registry.createImage(declarations);
    this.images.set(tag, image).set(image.id, image);
    return image.id;
  }

  /** Returns undefined while the pull is in progress. */
  fetch({ name, pull }: ImageRequest): ImageResult | undefined {
    const image = this.images.get(name);
    if (pull === 'never' || (pull === 'missing' && image)) return { image };
    const result = this.isSlow ? undefined : this.registry.pull(name);
    if (result?.image)
      this.images.set(name, result.image).set(getImageReference(result.image), result.image);
    return result;
  }
}
