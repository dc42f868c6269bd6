package tablehost

import (
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"path"
	"path/filepath"
	"strconv"
	"strings"
	"sync"

	"ottla/internal/base/uuid"
	"ottla/internal/base/vfs"
	"ottla/internal/objstore"
	"ottla/internal/protocol"
	"ottla/internal/table"
)

// tieredFolder has the tables in the store of tiered storage. No topic's folder has that name,
// since those end in a topic id.
const tieredFolder = "/ottla-tables"

// stores places new tables, and implements [table.Stores].
type stores struct {
	o      *Options
	opened sync.Map // objstore.Store by URL, so that tables share connections and credentials
}

// place returns the placement of a new table, by this broker's settings.
func (s *stores) place(name string, id uuid.UUID) (p protocol.TablePlacement, err error) {
	c, folder := s.o.View.Static, ""
	p = protocol.TablePlacement{
		Catalog: s.catalogURL(), Warehouse: c.String("ottla.table.catalog.warehouse"), Namespace: c.String("ottla.table.namespace"),
		Store: c.String("ottla.table.store.url"), Node: -1,
	}
	switch {
	case p.Store != "":
	case c.Bool("remote.log.storage.system.enable"):
		folder = tieredFolder
		p.Store, err = c.RemoteURL()
	case c.LoneNode():
		p.Node = c.NodeID()
		p.Store, err = s.defaultDirectory()
	default:
		err = errors.New("the tables of a cluster need an object store: set ottla.table.store.url=s3://bucket/prefix on every broker")
	}
	if err != nil {
		return p, err
	}
	if _, err := s.open(&p); err != nil { // it also refuses a URL with credentials
		return p, err
	}
	root, err := rootOf(p.Store)
	p.Location = fmt.Sprintf("%s%s/%s/%.200s-%x", root, folder, p.Namespace, name, id[:])
	return p, err
}

// defaultDirectory returns the URL of a directory beside the first log directory. Apache Kafka does
// not start if a log directory has a subdirectory that is no partition.
func (s *stores) defaultDirectory() (string, error) {
	logs, err := filepath.Abs(s.o.View.Static.LogDirs()[0])
	if err != nil {
		return "", err
	}
	if s.device(logs) != s.device(filepath.Dir(logs)) { // in a container, the tables would not outlive it
		return "", fmt.Errorf("the log directory %s is a volume of its own, so tables cannot be stored beside it: "+
			"set ottla.table.store.url to s3://bucket/prefix, or to file:///directory on another volume", logs)
	}
	return (&url.URL{Scheme: "file", Path: path.Join("/", filepath.ToSlash(logs)+"-tables")}).String(), nil
}

// device returns the device of a directory; 0 if it is not known.
func (s *stores) device(dir string) uint64 {
	info, err := s.o.FS.Stat(dir)
	if err != nil {
		return 0
	}
	device, _ := vfs.Device(info)
	return device
}

// rootOf returns the Iceberg location of a store's root, without a final slash.
func rootOf(store string) (string, error) {
	u, err := url.Parse(store)
	if err != nil || u.Scheme != "s3" && u.Scheme != "file" {
		return "", errors.New("tables are stored on S3 or in a directory: set ottla.table.store.url to s3://bucket/prefix or file:///directory")
	}
	return u.Scheme + "://" + u.Host + strings.TrimSuffix(path.Join("/", u.Path), "/"), nil
}

func (s *stores) open(p *protocol.TablePlacement) (objstore.Store, error) {
	switch {
	case p.Node == s.o.View.NodeID:
		u, err := url.Parse(p.Store)
		if err != nil {
			return nil, err
		}
		return objstore.NewDirectory(s.o.FS, vfs.PathOfURL(u)), nil
	case p.Node >= 0:
		return nil, fmt.Errorf("the table is in a directory of broker %d: use that broker's catalog", p.Node)
	case s.o.Store != nil:
		return s.o.Store, nil
	}
	store, ok := s.opened.Load(p.Store)
	if !ok {
		fresh, err := objstore.Open(inOneRequest(p.Store))
		if err != nil {
			return nil, err
		}
		store, _ = s.opened.LoadOrStore(p.Store, fresh)
	}
	return store.(objstore.Store), nil
}

// inOneRequest has an S3 store send each file whole, unless its URL says otherwise. The parts of a
// killed broker's upload would stay in the bucket, and no listing shows them.
func inOneRequest(store string) string {
	u, err := url.Parse(store)
	if err != nil || u.Scheme != "s3" || u.Query().Has("multipart") {
		return store
	}
	u.RawQuery = strings.TrimPrefix(u.RawQuery+"&multipart=false", "&")
	return u.String()
}

func (s *stores) Open(t *table.Definition, location string) (objstore.Store, string, error) {
	root, err := rootOf(t.Placement.Store)
	if err != nil {
		return nil, "", err
	}
	allowed := root + "/"
	if strings.HasPrefix(t.Placement.Location, root+tieredFolder+"/") {
		allowed = root + tieredFolder + "/"
	}
	if rest, ok := strings.CutPrefix(location, "file:"); ok { // Hadoop writes file:/path
		location = "file:///" + strings.TrimLeft(rest, "/")
	}
	location = strings.TrimSuffix(location, "/")
	if name, ok := strings.CutPrefix(location, allowed); !ok || name == "." || !fs.ValidPath(name) {
		return nil, "", fmt.Errorf("the catalog has the table at %q, which is outside %s: set ottla.table.store.url to the catalog's warehouse, and create the table again", location, allowed)
	}
	store, err := s.open(&t.Placement)
	if err == nil && mayBeUnmounted(&t.Placement) {
		store = mountedStore{store, s.o}
	}
	return store, strings.TrimPrefix(location, root+"/"), err
}

func (s *stores) catalogURL() string {
	return strings.TrimRight(s.o.View.Static.String("ottla.table.catalog.url"), "/")
}

func (s *stores) Credentials(t *table.Definition) (table.Credentials, error) {
	if t.Placement.Catalog != s.catalogURL() {
		return table.Credentials{}, fmt.Errorf("the table is in the catalog %s, but ottla.table.catalog.url of broker %d is %q", t.Placement.Catalog, s.o.View.NodeID, s.catalogURL())
	}
	c := s.o.View.Static
	return table.Credentials{
		Token:    c.String("ottla.table.catalog.token"),
		ClientID: c.String("ottla.table.catalog.oauth2.client.id"), ClientSecret: c.String("ottla.table.catalog.oauth2.client.secret"),
		TokenURL: c.String("ottla.table.catalog.oauth2.token.url"), Scope: c.String("ottla.table.catalog.oauth2.scope"),
		SigV4Region: c.String("ottla.table.catalog.sigv4.region"), SigV4Service: c.String("ottla.table.catalog.sigv4.service"),
	}, nil
}

func (s *stores) ReaderConfig(t *table.Definition) map[string]string {
	properties := map[string]string{}
	u, err := url.Parse(t.Placement.Store)
	if err != nil {
		return properties
	}
	query := u.Query()
	if region := query.Get("region"); region != "" {
		properties["s3.region"], properties["client.region"] = region, region // PyIceberg's name, and Java's
	}
	address := s.o.View.Static.String("ottla.table.reader.endpoint")
	if address == "store" {
		address = query.Get("endpoint")
	}
	if !strings.Contains(address, "://") {
		address = "https://" + address
	}
	endpoint, err := url.Parse(address)
	if err != nil || endpoint.Host == "" || u.Scheme != "s3" {
		return properties
	}
	properties["s3.endpoint"] = endpoint.Scheme + "://" + endpoint.Host
	store, _ := s.open(&t.Placement) // The load of the table meets an error again.
	if bucket, ok := store.(objstore.Addresser); ok {
		byHost := bucket.HostStyle(endpoint)
		properties["s3.force-virtual-addressing"], properties["s3.path-style-access"] = strconv.FormatBool(byHost), strconv.FormatBool(!byHost) // PyIceberg's, and Java's
	}
	return properties
}
