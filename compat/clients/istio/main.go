// Command istio watches a server through the ADS client and the validating store of istiod.
//
//	istio entries ADS HTTP   registers ordinary services, and prints their entries in a form that can be compared
//	istio changes ADS HTTP   checks that a registration, a weight, a label and a removal arrive
//	istio bench ADS HTTP     measures how long a change takes with 1,000 and with 10,000 services
package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	discovery "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	mcp "istio.io/api/mcp/v1alpha1"
	networking "istio.io/api/networking/v1alpha3"
	"istio.io/istio/pilot/pkg/config/memory"
	"istio.io/istio/pkg/adsc"
	"istio.io/istio/pkg/config/schema/collections"
	"istio.io/istio/pkg/config/schema/gvk"
	"istio.io/istio/pkg/log"
)

const (
	patience = 30 * time.Second
	rounds   = 21
	// The default of tandem.push.max-pause-ms.
	longestPause = time.Second
)

// server is the HTTP API of a node.
type server string

func must[T any](value T, err error) T {
	if err != nil {
		fail("%v", err)
	}
	return value
}

func fail(format string, values ...any) {
	fmt.Printf("FAILED: "+format+"\n", values...)
	os.Exit(1)
}

// write changes the instance at port 80 of an address. It needs no heartbeats.
func (s server) write(method, service, ip string, weight float64, metadata map[string]string) {
	all := map[string]string{"preserved.heart.beat.timeout": "3600000", "preserved.ip.delete.timeout": "3600000"}
	for key, value := range metadata {
		all[key] = value
	}
	query := url.Values{"serviceName": {service}, "ip": {ip}, "port": {"80"}, "weight": {fmt.Sprint(weight)}}
	query.Set("metadata", string(must(json.Marshal(all))))
	response := must(http.DefaultClient.Do(must(http.NewRequest(method, string(s)+"/v1/ns/instance?"+query.Encode(), nil))))
	defer response.Body.Close()
	if body := must(io.ReadAll(response.Body)); response.StatusCode != http.StatusOK {
		fail("%s %s: %s", method, service, body)
	}
}

func connect(address string, requests []*discovery.DiscoveryRequest) (*adsc.ADSC, *memory.Controller) {
	plain := []grpc.DialOption{grpc.WithTransportCredentials(insecure.NewCredentials())}
	client := must(adsc.New(address, &adsc.ADSConfig{InitialDiscoveryRequests: requests, Config: adsc.Config{GrpcOpts: plain}}))
	store := memory.NewController(memory.Make(collections.Pilot))
	client.Store = store
	must(0, client.Run())
	return client, store
}

// until returns how long it took until a condition held.
func until(what string, holds func() bool) time.Duration {
	began := time.Now()
	for !holds() {
		if time.Since(began) > patience {
			fail("%s", what)
		}
		time.Sleep(time.Millisecond)
	}
	return time.Since(began)
}

// endpoint is the only endpoint of a service in the store, or nil.
func endpoint(store *memory.Controller, service string) *networking.WorkloadEntry {
	found := store.Get(gvk.ServiceEntry, service+".DEFAULT-GROUP.public", "public")
	if found == nil || len(found.Spec.(*networking.ServiceEntry).Endpoints) != 1 {
		return nil
	}
	return found.Spec.(*networking.ServiceEntry).Endpoints[0]
}

func entries(address string, node server) {
	node.write("POST", "web", "10.0.0.1", 1, map[string]string{"version": "v1", "path": "/no/label"})
	node.write("POST", "web", "10.0.0.2", 3, map[string]string{"version": "v2"})
	node.write("POST", "SHOP@@com.shop.Cart", "10.0.0.3", 1, map[string]string{"protocol": "tri"})
	node.write("POST", "db", "10.0.0.4", 1, map[string]string{"protocol": "tcp", "istio.hostname": "orders"})
	// Real Nacos fills only this version.
	client, _ := connect(address, []*discovery.DiscoveryRequest{{TypeUrl: "networking.istio.io/v1alpha3/ServiceEntry"}})
	for deadline := time.After(patience); ; {
		select {
		case response := <-client.XDSUpdates:
			lines, endpoints := describe(response)
			if endpoints == 4 {
				fmt.Println(strings.Join(lines, "\n"))
				return
			}
		case <-deadline:
			fail("the four instances arrive")
		}
	}
}

// describe returns a line for each entry, without its version and time, and the number of all endpoints.
func describe(response *discovery.DiscoveryResponse) (lines []string, endpoints int) {
	for _, packed := range response.GetResources() {
		resource := must(packed.UnmarshalNew()).(*mcp.Resource)
		entry := must(resource.Body.UnmarshalNew()).(*networking.ServiceEntry)
		slices.SortFunc(entry.Endpoints, func(a, b *networking.WorkloadEntry) int { return strings.Compare(a.Address, b.Address) })
		about := resource.Metadata
		lines = append(lines, fmt.Sprintln(about.Name, about.Labels, about.Annotations)+string(must(json.Marshal(entry))))
		endpoints += len(entry.Endpoints)
	}
	slices.Sort(lines)
	return lines, endpoints
}

func changes(address string, node server) {
	client, store := connect(address, adsc.ConfigInitialRequests())
	step := func(what string, holds func() bool) { fmt.Println("ok:", what, "after", until(what, holds)) }
	step("every kind is synchronised", client.HasSynced)
	node.write("POST", "pay", "10.0.0.1", 1, nil)
	step("a registration", func() bool { return endpoint(store, "pay").GetWeight() == 1 })
	node.write("PUT", "pay", "10.0.0.1", 0.5, nil)
	step("a weight", func() bool { return endpoint(store, "pay").GetWeight() == 50 })
	node.write("PUT", "pay", "10.0.0.1", 0.5, map[string]string{"version": "v2"})
	step("a label", func() bool { return endpoint(store, "pay").GetLabels()["version"] == "v2" })
	node.write("DELETE", "pay", "10.0.0.1", 1, nil)
	step("a removal", func() bool { return store.Get(gvk.ServiceEntry, "pay.DEFAULT-GROUP.public", "public") == nil })
	before := len(store.List(gvk.ServiceEntry, "public"))
	odd := []string{"MY_G@@providers:a.B::", "-_.Odd.", strings.Repeat("x", 300)}
	for _, service := range odd {
		node.write("POST", service, "db.example.org", 0.001, map[string]string{"protocol": "dubbo", "a b": "c"})
	}
	step("Istio accepts odd names", func() bool { return len(store.List(gvk.ServiceEntry, "public")) == before+len(odd) })
}

func bench(address string, node server) {
	_, store := connect(address, adsc.ConfigInitialRequests())
	var medians []time.Duration
	registered, weight := 0, 1
	// Returns the median time of changes that each follow this rest.
	measure := func(rest time.Duration) time.Duration {
		var times []time.Duration
		for range rounds {
			time.Sleep(rest)
			weight++
			began := time.Now()
			node.write("PUT", "s0", "10.0.0.1", float64(weight), nil)
			until("a change arrives", func() bool { return int(endpoint(store, "s0").GetWeight()) == weight })
			times = append(times, time.Since(began))
		}
		slices.Sort(times)
		fmt.Printf("%d services, after a rest of %v: median %v, slowest %v\n", registered, rest, times[rounds/2], times[rounds-1])
		return times[rounds/2]
	}
	for _, services := range []int{1_000, 10_000} {
		for ; registered < services; registered++ {
			node.write("POST", fmt.Sprint("s", registered), "10.0.0.1", 1, nil)
		}
		until("all services arrive", func() bool { return len(store.List(gvk.ServiceEntry, "public")) >= services })
		medians = append(medians, measure(longestPause))
		if measure(0) > longestPause+200*time.Millisecond {
			fail("in a run of changes, the bound is 200 ms after the longest pause")
		}
	}
	ratio := float64(medians[1]) / float64(medians[0])
	fmt.Printf("ratio %.1f\n", ratio)
	if medians[0] > 200*time.Millisecond || ratio > 12 {
		fail("the bounds are 200 ms and a ratio of 12")
	}
}

func main() {
	log.FindScope("adsc").SetOutputLevel(log.WarnLevel)
	commands := map[string]func(string, server){"entries": entries, "changes": changes, "bench": bench}
	if len(os.Args) != 4 || commands[os.Args[1]] == nil {
		fail("usage: istio entries|changes|bench HOST:PORT http://HOST:PORT/nacos")
	}
	commands[os.Args[1]](os.Args[2], server(os.Args[3]))
}
