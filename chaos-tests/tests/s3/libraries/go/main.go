// What applications do with minio-go; prints whatever they get.
package main

import (
	"bytes"
	"context"
	"crypto/md5"
	"fmt"
	"io"
	"net/http"
	"os"
	"sort"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/tags"
)

var ctx = context.Background()

func step(name string, action func() (any, error)) {
	fmt.Println(name)
	value, err := action()
	if err != nil {
		answer := minio.ToErrorResponse(err)
		fmt.Println("  error", answer.Code, answer.StatusCode)
		return
	}
	fmt.Printf("  %v\n", value)
}

func digest(from io.Reader) (any, error) {
	all, err := io.ReadAll(from)
	return fmt.Sprintf("%d %x", len(all), md5.Sum(all)), err
}

func main() {
	address, access, secret, bucket := os.Args[1], os.Args[2], os.Args[3], os.Args[4]
	client, err := minio.New(address, &minio.Options{Creds: credentials.NewStaticV4(access, secret, ""), BucketLookup: minio.BucketLookupPath})
	if err != nil {
		panic(err)
	}
	step("create", func() (any, error) { return "", client.MakeBucket(ctx, bucket, minio.MakeBucketOptions{}) })
	step("exists", func() (any, error) { return client.BucketExists(ctx, bucket) })
	step("exists not", func() (any, error) { return client.BucketExists(ctx, bucket+"-none") })
	for _, size := range []int{0, 1, 100_000, 17 << 20} {
		content := bytes.Repeat([]byte{byte(size), 7, 13}, size/3+1)[:size]
		name := fmt.Sprint("dir/", size)
		// Without a size it is streamed in parts; with one it is signed chunk by chunk.
		for _, told := range []int64{int64(size), -1} {
			step(fmt.Sprint("put ", name, " ", told), func() (any, error) {
				options := minio.PutObjectOptions{ContentType: "x/y", UserMetadata: map[string]string{"Who": "me"}, PartSize: 5 << 20}
				info, err := client.PutObject(ctx, bucket, name, bytes.NewReader(content), told, options)
				return fmt.Sprint(info.ETag, " ", info.Size), err
			})
			step("get", func() (any, error) {
				object, err := client.GetObject(ctx, bucket, name, minio.GetObjectOptions{})
				if err != nil {
					return nil, err
				}
				defer object.Close()
				return digest(object)
			})
		}
	}
	step("seek", func() (any, error) {
		object, err := client.GetObject(ctx, bucket, "dir/100000", minio.GetObjectOptions{})
		if err != nil {
			return nil, err
		}
		defer object.Close()
		if _, err := object.Seek(-100, io.SeekEnd); err != nil {
			return nil, err
		}
		return digest(object)
	})
	step("stat", func() (any, error) {
		info, err := client.StatObject(ctx, bucket, "dir/1", minio.StatObjectOptions{})
		return fmt.Sprint(info.Size, info.ETag, info.ContentType, info.UserMetadata), err
	})
	step("stat nothing", func() (any, error) { return client.StatObject(ctx, bucket, "none", minio.StatObjectOptions{}) })
	step("tags", func() (any, error) {
		given, _ := tags.MapToObjectTags(map[string]string{"a": "b"})
		if err := client.PutObjectTagging(ctx, bucket, "dir/1", given, minio.PutObjectTaggingOptions{}); err != nil {
			return nil, err
		}
		found, err := client.GetObjectTagging(ctx, bucket, "dir/1", minio.GetObjectTaggingOptions{})
		return fmt.Sprint(found), err
	})
	step("copy", func() (any, error) {
		info, err := client.CopyObject(ctx, minio.CopyDestOptions{Bucket: bucket, Object: "copy"}, minio.CopySrcOptions{Bucket: bucket, Object: "dir/1"})
		return info.ETag, err
	})
	step("list", func() (any, error) {
		var names []string
		for object := range client.ListObjects(ctx, bucket, minio.ListObjectsOptions{Recursive: true, MaxKeys: 2}) {
			if object.Err != nil {
				return nil, object.Err
			}
			names = append(names, fmt.Sprint(object.Key, " ", object.Size))
		}
		sort.Strings(names)
		return strings.Join(names, ", "), nil
	})
	step("presigned", func() (any, error) {
		link, err := client.PresignedGetObject(ctx, bucket, "dir/1", time.Minute, nil)
		if err != nil {
			return nil, err
		}
		answer, err := http.Get(link.String())
		if err != nil {
			return nil, err
		}
		defer answer.Body.Close()
		return digest(answer.Body)
	})
	step("remove", func() (any, error) {
		objects := make(chan minio.ObjectInfo)
		go func() {
			defer close(objects)
			for object := range client.ListObjects(ctx, bucket, minio.ListObjectsOptions{Recursive: true}) {
				objects <- object
			}
		}()
		failed := 0
		for range client.RemoveObjects(ctx, bucket, objects, minio.RemoveObjectsOptions{}) {
			failed++
		}
		return failed, nil
	})
	step("remove bucket", func() (any, error) { return "", client.RemoveBucket(ctx, bucket) })
}
